{{- /* Parts of the chart's own pods. After `helm upgrade --reuse-values`, values that an earlier chart lacked are absent. */}}

{{- define "cetcd.migrationLabels" }}{app.kubernetes.io/name: cetcd-migration, app.kubernetes.io/instance: {{ .Release.Name }}}{{ end }}

{{- define "cetcd.storeClientSecret" }}{{ .Values.store.clientSecret | default (printf "%s-store-client" .Release.Name) }}{{ end }}

{{- define "cetcd.storePeerSecret" }}{{ .Values.store.peerSecret | default (printf "%s-store-peer" .Release.Name) }}{{ end }}

{{- /* The Secret with which cetcd connects to an etcd store, if any. */}}
{{- define "cetcd.storeSecret" }}
{{- if include "cetcd.hasOwnEtcd" . }}{{ include "cetcd.storeClientSecret" . }}{{ else }}{{ .Values.store.tlsSecret | default "" }}{{ end }}
{{- end }}

{{- /* The flags that name the etcd store, as JSON. */}}
{{- define "cetcd.storeFlags" }}
{{- $url := .Values.store.url }}
{{- if include "cetcd.hasOwnEtcd" . }}
{{- $host := printf "%s-store-%%d.%s-store.%s.svc:2379" .Release.Name .Release.Name .Release.Namespace }}
{{- $url = printf "etcd://%s,%s,%s" (printf $host 0) (printf $host 1) (printf $host 2) }}
{{- end }}
{{- $flags := list (printf "--store=%s" $url) }}
{{- if include "cetcd.storeSecret" . }}
{{- $flags = concat $flags (list "--store-ca=/secrets/store/ca.crt" "--store-cert=/secrets/store/tls.crt" "--store-key=/secrets/store/tls.key") }}
{{- end }}
{{- toJson $flags }}
{{- end }}

{{- /* The spec of a store's claim. Takes the root and the spec of the existing claim, whose access mode is immutable. */}}
{{- define "cetcd.claim" }}
{{- $root := first . }}{{ $store := $root.Values.store }}
{{- $mode := $store.accessMode | default (first ((last . | default dict).accessModes | default list)) }}
{{- /* Before 1.32, the kubelet does not apply fsGroup to ReadWriteOncePod volumes: https://github.com/kubernetes/kubernetes/issues/127170.
Without access to the cluster, a claim may already exist with that mode. */}}
{{- if and (not $mode) (semverCompare "<1.32.0-0" $root.Capabilities.KubeVersion.Version) (include "cetcd.seesCluster" $root) }}
{{- $mode = "ReadWriteOnce" }}
{{- end -}}
{accessModes: [{{ $mode | default "ReadWriteOncePod" }}], resources: {requests: {storage: {{ $store.size }}}}{{ with $store.storageClass }}, storageClassName: {{ . }}{{ end }}}
{{- end }}

{{- /* The user ID of a pod, or nothing if the platform assigns it. Takes the root and the pod's options. */}}
{{- define "cetcd.controlPlaneUser" }}
{{- $root := first . }}{{ $user := (last .).podUser | default "auto" }}
{{- if eq (toString $user) "auto" }}
{{- $openShift := $root.Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- $user = ternary "platform" 65532 $openShift }}
{{- /* The store's files belong to the user of the existing pods, unless OpenShift has refused to create any. */}}
{{- with lookup "apps/v1" "Deployment" $root.Release.Namespace $root.Release.Name }}
{{- if not (and $openShift .spec.replicas (not (dig "status" "replicas" 0 .))) }}
{{- $user = dig "spec" "template" "spec" "securityContext" "runAsUser" "platform" . }}
{{- end }}
{{- end }}
{{- end }}
{{- if ne (toString $user) "platform" }}{{ int64 $user }}{{ end }}
{{- end }}

{{- /* The metadata of a pod. Takes its options, and the chart's own labels and annotations, which take precedence. */}}
{{- define "cetcd.controlPlaneMetadata" }}
{{- $options := first . | default dict }}{{ $metadata := dict }}
{{- range $field, $own := dict "labels" (index . 1 | fromYaml) "annotations" (last .) }}
{{- $all := dict }}
{{- range $key, $value := get $options $field | default dict }}{{ $_ := set $all $key (toString $value) }}{{ end }}
{{- with mergeOverwrite $all $own }}{{ $_ := set $metadata $field . }}{{ end }}
{{- end }}
{{- toJson $metadata }}
{{- end }}

{{- /* The fields that all the chart's pods share. Takes the root and the pod's options. */}}
{{- define "cetcd.controlPlanePod" }}
{{- $options := last . | default dict }}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- with include "cetcd.controlPlaneUser" (list (first .) $options) }}
{{- $security = merge $security (dict "runAsUser" (int64 .) "runAsGroup" (int64 .) "fsGroup" (int64 .)) }}
{{- end -}}
# Variables of Services would be taken for settings.
enableServiceLinks: false
securityContext: {{ toJson $security }}
{{- range $field := list "tolerations" "affinity" "priorityClassName" }}
{{- with get $options $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with $options.nodeSelector }}
nodeSelector:
  {{- range $key, $value := . }}
  {{ quote $key }}: {{ quote $value }}
  {{- end }}
{{- end }}
{{- with $options.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - {{ if kindIs "string" . }}{name: {{ quote . }}}{{ else }}{{ toJson . }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* The proxy variables of a cetcd container. Their names are in lower case, which takes precedence. */}}
{{- define "cetcd.proxyVariables" }}
{{- $proxy := .Values.proxy | default dict }}
{{- if and $proxy.url $proxy.secret }}{{ fail "Set either proxy.url or proxy.secret" }}{{ end }}
{{- if and $proxy.url (not (regexMatch "^https?://[^@/\\s]+/?$" $proxy.url)) }}
{{- fail "proxy.url must have the form http://HOST:PORT or https://HOST:PORT. Put a URL with a password into the key `url` of a Secret, and name that in proxy.secret" }}
{{- end }}
{{- if or $proxy.url $proxy.secret }}
{{- range list "http_proxy" "https_proxy" }}
- {name: {{ . }}, {{ with $proxy.secret }}valueFrom: {secretKeyRef: {name: {{ quote . }}, key: url}}{{ else }}value: {{ quote $proxy.url }}{{ end }}}
{{- end }}
{{- /* The link-local addresses give a pod its cloud identity. */}}
{{- $direct := list "localhost" "127.0.0.0/8" "::1" "169.254.0.0/16" "fd00:ec2::/32" ".svc" (printf ".%s" (.Values.clusterDomain | default "cluster.local")) }}
- {name: no_proxy, value: {{ concat $direct ($proxy.noProxy | default list) | join "," | quote }}}
- {name: CETCD_BACKUP_POD_PROXY, value: "true"}
{{- end }}
{{- end }}

{{- /* The fields of a cetcd container. Takes the root, the command, whether it uses the etcd store, and more arguments. */}}
{{- define "cetcd.container" }}
{{- $root := first . }}{{ $values := $root.Values }}
{{- $flags := list "--config=/etc/cetcd/cetcd.toml" "--master-key=/secrets/master-key/master.key" }}
{{- if index . 2 }}{{ $flags = concat $flags (include "cetcd.storeFlags" $root | fromJsonArray) }}{{ end -}}
image: {{ include "cetcd.image" $root | quote }}
args: {{ concat (index . 1) $flags (last .) | toJson }}
env:
  - {name: CETCD_TLS_CERT, value: /secrets/tls/tls.crt}
  - {name: CETCD_TLS_KEY, value: /secrets/tls/tls.key}
  # For the command line in this pod.
  - {name: CETCD_ENDPOINT, value: "https://localhost:8379"}
  - {name: CETCD_CA_FILE, value: /secrets/tls/ca.crt}
  - {name: CETCD_STORE_MASTER_KEY, value: /secrets/master-key/master.key}
  {{- if include "cetcd.hasOwnEtcd" $root }}
  - {name: CETCD_CERTIFICATES_STORE_PEER_DIR, value: /secrets/store-peer}
  {{- end }}
  {{- with $values.backup.url }}
  - {name: CETCD_BACKUP_URL, value: {{ quote . }}}
  {{- end }}
  {{- with $values.backup.serverSideEncryption }}
  - {name: CETCD_BACKUP_SERVER_SIDE_ENCRYPTION, value: {{ quote . }}}
  {{- end }}
  {{- with $values.backup.kmsKeyId }}
  - {name: CETCD_BACKUP_KMS_KEY_ID, value: {{ quote . }}}
  {{- end }}
  {{- if eq (toString $values.backup.checksum) "false" }}
  - {name: CETCD_BACKUP_CHECKSUM, value: "false"}
  {{- end }}
  {{- with include "cetcd.proxyVariables" $root }}{{ trim . | nindent 2 }}{{ end }}
  {{- if $values.backup.podSecret }}
  - {name: CETCD_BACKUP_POD_CREDENTIALS_DIR, value: /secrets/backup-pods}
  {{- end }}
{{- with $values.backup.secret }}
  # The mounted files follow a rotation, and take precedence. The Secret may have other variables too.
  - {name: CETCD_BACKUP_CREDENTIALS_DIR, value: /secrets/backup}
envFrom: [{secretRef: {name: {{ . }}}}]
{{- end }}
resources: {{ toJson $values.resources }}
securityContext: {{ include "cetcd.containerSecurity" $root }}
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  - {name: data, mountPath: /var/lib/cetcd}
  - {name: tmp, mountPath: /tmp}
  - {name: settings, mountPath: /etc/cetcd}
  - {name: master-key, mountPath: /secrets/master-key}
  - {name: tls, mountPath: /secrets/tls}
  {{- if include "cetcd.storeSecret" $root }}
  - {name: store, mountPath: /secrets/store}
  {{- end }}
  {{- if include "cetcd.hasOwnEtcd" $root }}
  - {name: store-peer, mountPath: /secrets/store-peer}
  {{- end }}
  {{- if $values.backup.secret }}
  - {name: backup, mountPath: /secrets/backup}
  {{- end }}
  {{- if $values.backup.podSecret }}
  - {name: backup-pods, mountPath: /secrets/backup-pods}
  {{- end }}
  {{- if $values.signInSecret }}
  - {name: sign-in, mountPath: /secrets/sign-in}
  {{- end }}
{{- end }}

{{- /* The volumes of that container. Takes the root, and whether the data directory is on the claim. */}}
{{- define "cetcd.volumes" }}
{{- $root := first . }}{{ $name := $root.Release.Name -}}
- {name: data, {{ if last . }}persistentVolumeClaim: {claimName: {{ $name }}}{{ else }}emptyDir: {}{{ end }}}
- {name: tmp, emptyDir: {}}
- {name: settings, configMap: {name: {{ $name }}}}
- {name: master-key, secret: {secretName: {{ $root.Values.masterKeySecret | default (printf "%s-master-key" $name) }}, defaultMode: 0440}}
- {name: tls, secret: {secretName: {{ include "cetcd.tlsSecret" $root }}, defaultMode: 0440}}
{{- with include "cetcd.storeSecret" $root }}
- {name: store, secret: {secretName: {{ . }}, defaultMode: 0440}}
{{- end }}
{{- if include "cetcd.hasOwnEtcd" $root }}
{{- /* Without the key: the service only warns before these expire. */}}
- name: store-peer
  secret:
    secretName: {{ include "cetcd.storePeerSecret" $root }}
    defaultMode: 0440
    items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}]
{{- end }}
{{- with $root.Values.backup.secret }}
- {name: backup, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
{{- end }}
{{- with $root.Values.backup.podSecret }}
- {name: backup-pods, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
{{- end }}
{{- with $root.Values.signInSecret }}
- {name: sign-in, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
{{- end }}
{{- end }}
