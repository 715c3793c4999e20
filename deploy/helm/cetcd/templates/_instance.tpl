{{- /* The EtcdInstance that both charts render. The chart `etcd` links to this file, so it may use no other template. */}}

{{- /* Empty under `helm template`. With access to a cluster, even a list without items has a `kind`. */}}
{{- define "cetcd.seesCluster" }}{{ if lookup "v1" "Secret" .Release.Namespace "" }}yes{{ end }}{{ end }}

{{- /* The etcd versions that a new installation offers, oldest first and separated by commas. */}}
{{- define "cetcd.recommendedVersions" }}
{{- $recommended := list }}
{{- range .Files.Lines "etcd-lines.txt" }}
{{- if regexMatch "^[0-9].*chart" . }}{{ $recommended = append $recommended (index (regexSplit " +" . -1) 2) }}{{ end }}
{{- end }}
{{- join "," $recommended }}
{{- end }}

{{- /* What precedes this chart's values in those of the release: `etcd.` in a dependency, and otherwise nothing. */}}
{{- define "cetcd.valuePrefix" }}
{{- range trimSuffix "/templates" .Template.BasePath | splitList "/charts/" | rest }}{{ . }}.{{ end }}
{{- end }}

{{- /* The resource as JSON. Takes `root`, its `metadata`, and a `spec` that the value `instance.spec` overrides. */}}
{{- define "cetcd.instance" }}
{{- $root := .root }}
{{- $values := $root.Values.instance | default dict }}
{{- $value := printf "%sinstance" (include "cetcd.valuePrefix" $root) }}
{{- $metadata := deepCopy .metadata }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$" $metadata.name) }}
{{- fail (printf "%q cannot be the name of etcd's Service. Use at most 63 lower-case letters, digits and hyphens, and start with a letter." $metadata.name) }}
{{- end }}

{{- /* A lookup of an unknown kind fails. */}}
{{- $existing := dict }}
{{- if $root.Capabilities.APIVersions.Has "cetcd.io/v1alpha1/EtcdInstance" }}
{{- $existing = lookup "cetcd.io/v1alpha1" "EtcdInstance" $metadata.namespace $metadata.name }}
{{- else if include "cetcd.seesCluster" $root }}
{{- fail "Kubernetes does not know the kind EtcdInstance. Install the chart cetcd first. If it is installed, or this is that chart, run `kubectl apply --server-side --force-conflicts -f deploy/helm/cetcd/crds`: Helm installs no CRD in an upgrade or a dry run." }}
{{- end }}

{{- /* A newer chart must not upgrade etcd by itself. */}}
{{- $spec := deepCopy .spec }}
{{- $hasInstance := dig "status" "instanceId" "" $existing }}
{{- if $hasInstance }}{{ $_ := set $spec "version" $existing.spec.version }}{{ end }}
{{- $spec = mergeOverwrite $spec (deepCopy ($values.spec | default dict)) }}
{{- if kindIs "slice" $values.users }}{{ $_ := set $spec "users" $values.users }}{{ end }}
{{- if and $spec.users (not (and $spec.auth (dig "auth" "enabled" true $spec))) }}
{{- fail (printf "%s.users needs etcd's authentication, without which every client has full access. Give root a password with auth.rbac.rootPassword or auth.rbac.existingSecret in the chart etcd, or with %s.spec.auth." $value $value) }}
{{- end }}
{{- if ne (toString ($spec.deletionPolicy | default "Retain")) "Retain" }}
{{- fail (printf "%s.spec.deletionPolicy must be Retain, because `helm uninstall` would otherwise delete the data, or hang without the service. To delete the instance, uninstall the release and run `cetcd delete`." $value) }}
{{- end }}
{{- if not (regexMatch "^v3\\.[0-9]+\\.[0-9]+$" (toString $spec.version)) }}
{{- fail (printf "%s.spec.version must be a version that the service offers, in the form v3.6.18 (got %q)." $value (toString $spec.version)) }}
{{- end }}

{{- $annotations := $metadata.annotations | default dict }}
{{- with $values.id }}
{{- if not (regexMatch "^etcd-[a-z0-9]{8}$" .) }}
{{- fail (printf "%s.id must be the ID that `cetcd import` printed, such as etcd-abcd1234 (got %q)." $value .) }}
{{- end }}
{{- $_ := set $annotations "cetcd.io/instance-id" . }}
{{- end }}
{{- if $values.startEmpty }}{{ $_ := set $annotations "cetcd.io/start-empty" "true" }}{{ end }}
{{- with $annotations }}{{ $_ := set $metadata "annotations" . }}{{ end }}

{{- $resource := dict "apiVersion" "cetcd.io/v1alpha1" "kind" "EtcdInstance" "metadata" $metadata "spec" $spec }}
{{- if not $hasInstance }}
{{- include "cetcd.guardOldData" (dict "root" $root "resource" $resource "value" $value) }}
{{- end }}
{{- toJson $resource }}
{{- end }}

{{- /* Fails if a first start would lose the data of a StatefulSet with the same name. Its members then keep running.
Takes `root`, the `resource`, and the name of the `value` instance. The service repeats the check of the claim. */}}
{{- define "cetcd.guardOldData" }}
{{- $values := .root.Values.instance | default dict }}
{{- $name := .resource.metadata.name }}
{{- $namespace := .resource.metadata.namespace }}
{{- $members := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- if eq (dig "spec" "persistentVolumeClaimRetentionPolicy" "whenDeleted" "" $members) "Delete" }}
{{- fail (printf "Removing the StatefulSet %s would delete its PVCs. First upgrade the release with the old chart and persistentVolumeClaimRetentionPolicy.whenDeleted=Retain." $name) }}
{{- end }}
{{- if not (or $values.id $values.startEmpty .resource.spec.bootstrap) }}
{{- if lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $name) }}
{{- fail (printf "The PVC data-%s-0 has the data of an earlier etcd, and %s" $name (include "cetcd.importSteps" .)) }}
{{- else if $members }}
{{- fail (printf "The StatefulSet %s runs an earlier etcd, and %s" $name (include "cetcd.importSteps" .)) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "cetcd.importSteps" }}
{{- $name := .resource.metadata.name }}
{{- $namespace := .resource.metadata.namespace }}
{{- $spec := .resource.spec }}
{{- $clientAuth := $spec.clientAuth | default "certificate" }}
{{- $secret := and (dig "auth" "enabled" true $spec) (dig "auth" "rootPasswordSecret" dict $spec) }}
{{- $flags := list "--version" $spec.version }}
{{- with $spec.size }}{{ $flags = concat $flags (list "--size" (int .)) }}{{ end }}
{{- with $spec.diskSizeGB }}{{ $flags = concat $flags (list "--disk-size" (int .)) }}{{ end }}
{{- with $spec.vpcId }}{{ $flags = concat $flags (list "--vpc" (squote .)) }}{{ end }}
{{- with dig "options" "quota-backend-bytes" "" $spec }}{{ $flags = concat $flags (list "--option" (squote (print "quota-backend-bytes=" .))) }}{{ end }}
{{- $flags = concat $flags (list "--client-auth" $clientAuth) }}
{{- if not (dig "tls" "enabled" true $spec) }}{{ $flags = append $flags "--no-tls" }}{{ end }}
{{- $input := "cat snapshot.db" }}
{{- if eq $clientAuth "password" }}
{{- $flags = append $flags "--password-stdin" }}
{{- $input = `printf '%s\n' "$PASSWORD" | cat - snapshot.db` }}
{{- end -}}
this release would start an empty one under its name.
Nothing was changed. To keep the data and the name {{ $name }}:

1. Check that the old members run, and that cetcd serves the namespace {{ $namespace }} (its value resourceNamespaces).
   Clients will need {{ include "cetcd.clientNeeds" .resource }}. That cannot be changed later.
2. Stop the clients that write to etcd. Later writes are not imported.
3. In another terminal, make a member reachable:
     kubectl -n {{ $namespace }} port-forward pod/{{ $name }}-0 23790:2379
4. Save a snapshot. If the old members use TLS, change the URL to https and add --cacert, --cert and --key.
{{- with $secret }}
     PASSWORD=$(kubectl -n {{ $namespace }} get secret {{ squote .name }} -o jsonpath={{ printf "{.data.%s}" (.key | default "password" | replace "." "\\.") | squote }} | base64 -d)
{{- end }}
     {{ if $secret }}ETCDCTL_USER="root:$PASSWORD" {{ end }}etcdctl --endpoints http://127.0.0.1:23790 snapshot save snapshot.db
5. As an administrator, import it. These commands expect the release cetcd in the namespace cetcd.
     ID=$({{ $input }} | kubectl -n cetcd exec -i deploy/cetcd -- cetcd import - --new {{ $name }} {{ join " " $flags }})
     kubectl -n cetcd exec deploy/cetcd -- cetcd assign "$ID" {{ $namespace }}
6. Repeat this Helm command with --set {{ .value }}.id="$ID", and keep that value.

Helm deletes none of the old PVCs. Keep them until you have checked the data.
If you have already imported the data, set {{ .value }}.id. To start without it, set {{ .value }}.startEmpty=true.
See docs/guides/etcd-chart.md#keep-the-data
{{- end }}

{{- /* Takes the resource. */}}
{{- define "cetcd.clientNeeds" }}
{{- $credentials := dict "certificate" "a client certificate" "password" "a password" "none" "no credentials" }}
{{- ternary "TLS" "plain HTTP" (eq (toString (dig "tls" "enabled" true .spec)) "true") }} and {{ get $credentials (.spec.clientAuth | default "certificate") }}
{{- end }}

{{- /* Takes the resource. */}}
{{- define "cetcd.instanceNotes" }}
{{- $name := .metadata.name }}
{{- $namespace := .metadata.namespace }}
{{- $hasTls := dig "tls" "enabled" true .spec -}}
With Helm 4, --wait waits for the etcd cluster {{ $name }}. With Helm 3, or without --wait, run:

  kubectl -n {{ $namespace }} wait etcdinstance/{{ $name }} --for condition=Ready --timeout 5m

If it does not become ready, `kubectl -n {{ $namespace }} describe etcdinstance {{ $name }}` shows why.

Clients connect to {{ if $hasTls }}https{{ else }}http{{ end }}://{{ $name }}.{{ $namespace }}.svc:2379 with {{ include "cetcd.clientNeeds" . }}.
{{- range .spec.users }}
The application {{ .name }} finds its credentials in the Secret {{ $name }}-user-{{ .name }}.
{{- end }}
{{- if eq (.spec.clientAuth | default "certificate") "certificate" }}
The Secret {{ $name }}-connection has ca.crt, tls.crt and tls.key.
{{- else if $hasTls }}
The Secret {{ $name }}-connection has ca.crt.
{{- end }}
{{- with and (dig "auth" "enabled" true .spec) (dig "auth" "rootPasswordSecret" dict .spec) }}
The password of root is the key {{ .key | default "password" }} of the Secret {{ .name }}.
{{- else }}
{{- if eq (toString .spec.clientAuth) "none" }}
WARNING: every pod that can connect has full access.
{{- end }}
{{- end }}
`helm uninstall` keeps the members and their data.
{{- end }}
