{{- /* Translates the values of Bitnami's chart to an EtcdInstance. Each part returns some fields of its spec, as JSON. */}}

{{- define "cetcd.etcd.instance" }}
{{- include "cetcd.etcd.refuseValues" . }}
{{- $size := include "cetcd.etcd.text" .Values.replicaCount | default "3" }}
{{- if not (has $size (list "1" "3" "5" "7" "9")) }}
{{- fail (printf "%sreplicaCount must be 1, 3, 5, 7 or 9 (got %s)." (include "cetcd.valuePrefix" .) $size) }}
{{- end }}
{{- $spec := dict "version" (include "cetcd.etcd.version" .) "size" (int $size) }}
{{- $variables := include "cetcd.etcd.variables" . | fromJson }}
{{- range list "security" "pods" }}
{{- $spec = mergeOverwrite $spec (include (print "cetcd.etcd." .) $ | fromJson) }}
{{- end }}
{{- range list "storage" "compaction" "settings" }}
{{- $spec = mergeOverwrite $spec (include (print "cetcd.etcd." .) (list $ $variables) | fromJson) }}
{{- end }}
{{- include "cetcd.instance" (dict "root" . "metadata" (include "cetcd.etcd.metadata" . | fromJson) "spec" $spec) }}
{{- end }}

{{- /* The oldest offered version that can import the data of `image.tag`, or else the newest. */}}
{{- define "cetcd.etcd.version" }}
{{- $offered := include "cetcd.recommendedVersions" . | splitList "," }}
{{- $version := last $offered }}
{{- $tag := ternary .Values.image dict (kindIs "map" .Values.image) | dig "tag" "" | toString }}
{{- with regexFind "^v?3\\.[0-9]+" $tag }}
{{- $minimum := print ">=" . }}
{{- range reverse $offered }}{{ if semverCompare $minimum . }}{{ $version = . }}{{ end }}{{ end }}
{{- end }}
{{- $version }}
{{- end }}

{{- /* A parent's templates connect as Bitnami's defaults suggest: over plain HTTP, with a password. Without a parent,
cetcd's defaults apply. */}}
{{- define "cetcd.etcd.security" }}
{{- $prefix := include "cetcd.valuePrefix" . }}
{{- $isAlone := not $prefix }}
{{- $rbac := (.Values.auth | default dict).rbac | default dict }}
{{- $client := (.Values.auth | default dict).client | default dict }}
{{- $hasTls := ternary $client.secureTransport $isAlone (kindIs "bool" $client.secureTransport) }}
{{- $needsCertificate := ternary $client.enableAuthentication (and $isAlone $hasTls) (kindIs "bool" $client.enableAuthentication) }}
{{- if and $needsCertificate (not $hasTls) }}
{{- fail (printf "%sauth.client.enableAuthentication needs %sauth.client.secureTransport=true." $prefix $prefix) }}
{{- end }}

{{- /* Older versions of Bitnami's chart call the value `enabled`. */}}
{{- $hasPassword := or $rbac.create $rbac.enabled }}
{{- if and $isAlone $needsCertificate (not (or $rbac.rootPassword $rbac.existingSecret)) }}{{ $hasPassword = false }}{{ end }}

{{- $spec := dict "clientAuth" "none" "tls" (dict "enabled" $hasTls) }}
{{- if $hasPassword }}
{{- $secret := dict "name" (include "cetcd.etcd.name" .) "key" "etcd-root-password" }}
{{- with $rbac.existingSecret }}
{{- $secret = dict "name" (tpl . $) "key" ($rbac.existingSecretPasswordKey | default $secret.key) }}
{{- end }}
{{- $_ := set $spec "auth" (dict "enabled" true "rootPasswordSecret" $secret) }}
{{- $_ := set $spec "clientAuth" "password" }}
{{- end }}
{{- if $needsCertificate }}{{ $_ := set $spec "clientAuth" "certificate" }}{{ end }}
{{- toJson $spec }}
{{- end }}

{{- define "cetcd.etcd.pods" }}
{{- $spec := dict }}
{{- $pods := dict }}
{{- $fields := dict "podLabels" "labels" "podAnnotations" "annotations" "nodeSelector" "nodeSelector" }}
{{- range $key := list "podLabels" "podAnnotations" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with (include "cetcd.etcd.rendered" (list $ (get $.Values $key)) | fromJson).value }}
{{- if hasKey $fields $key }}
{{- $_ := set $pods (get $fields $key) (include "cetcd.etcd.textMap" . | fromJson) }}
{{- else }}
{{- $_ := set $pods $key . }}
{{- end }}
{{- end }}
{{- end }}
{{- with $pods }}{{ $_ := set $spec "pods" . }}{{ end }}

{{- $resources := dict }}
{{- range $kind, $amounts := pick (.Values.resources | default dict) "requests" "limits" }}
{{- with pick ($amounts | default dict) "cpu" "memory" }}{{ $_ := set $resources $kind . }}{{ end }}
{{- end }}
{{- with $resources }}{{ $_ := set $spec "resources" . }}{{ end }}
{{- toJson $spec }}
{{- end }}

{{- /* The ETCD_* variables in `extraEnvVars` by their flags' names, such as max-txn-ops. Other variables are ignored. */}}
{{- define "cetcd.etcd.variables" }}
{{- $variables := dict }}
{{- range (include "cetcd.etcd.rendered" (list . .Values.extraEnvVars) | fromJson).value }}
{{- if hasPrefix "ETCD_" (toString .name) }}
{{- if .valueFrom }}{{ fail (printf "%sextraEnvVars: %s needs a `value`. The chart cannot read `valueFrom`." (include "cetcd.valuePrefix" $) .name) }}{{ end }}
{{- $_ := set $variables (trimPrefix "ETCD_" .name | lower | replace "_" "-") (include "cetcd.etcd.text" .value) }}
{{- end }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{- /* Takes the root and the variables, as do the next two. */}}
{{- define "cetcd.etcd.storage" }}
{{- $root := first . }}
{{- $prefix := include "cetcd.valuePrefix" $root }}
{{- $persistence := $root.Values.persistence | default dict }}
{{- $global := $root.Values.global | default dict }}
{{- $spec := dict }}
{{- with $global.storageClass | default $persistence.storageClass | default $global.defaultStorageClass }}
{{- $_ := set $spec "storageClass" . }}
{{- end }}

{{- $quota := get (last .) "quota-backend-bytes" | default "0" }}
{{- if not (regexMatch "^[0-9]{1,15}$" $quota) }}
{{- fail (printf "%sextraEnvVars: ETCD_QUOTA_BACKEND_BYTES must be a number of bytes (got %q)." $prefix $quota) }}
{{- end }}
{{- /* cetcd derives a quota of up to 8 GiB from the disk, which also needs room for a defragmentation and the WAL. */}}
{{- if gt (atoi $quota) 8589934592 }}{{ $_ := set $spec "options" (dict "quota-backend-bytes" $quota) }}{{ end }}
{{- $needed := divf (mul 2 (atoi $quota)) 1e9 | ceil | int }}

{{- $gigabytes := max 20 $needed | int }}
{{- with include "cetcd.etcd.text" $persistence.size }}
{{- if not (regexMatch "^[0-9]{1,9}(\\.[0-9]+)?[MGT]i?$" .) }}
{{- fail (printf "%spersistence.size must be a quantity in M, Mi, G, Gi, T or Ti, such as 8Gi (got %q)." $prefix .) }}
{{- end }}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $gigabytes = divf (mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[MGT]i?" .))) 1e9 | ceil | int }}
{{- if lt $gigabytes $needed }}
{{- fail (printf "%spersistence.size is %s, but ETCD_QUOTA_BACKEND_BYTES needs %dG: the quota may be at most half of the volume. Raise the size, or lower the quota." $prefix . $needed) }}
{{- end }}
{{- end }}
{{- $_ := set $spec "diskSizeGB" $gigabytes }}
{{- toJson $spec }}
{{- end }}

{{- define "cetcd.etcd.compaction" }}
{{- $root := first . }}
{{- $mode := get (last .) "auto-compaction-mode" | default $root.Values.autoCompactionMode | default "periodic" }}
{{- $retention := get (last .) "auto-compaction-retention" | default (include "cetcd.etcd.text" $root.Values.autoCompactionRetention) }}
{{- if not (has $mode (list "periodic" "revision")) }}
{{- fail (printf "%sautoCompactionMode must be periodic or revision (got %q)." (include "cetcd.valuePrefix" $root) (toString $mode)) }}
{{- end }}
{{- $spec := dict }}
{{- if eq $retention "0" }}
{{- $_ := set $spec "compaction" (dict "mode" "disabled") }}
{{- else if $retention }}
{{- /* etcd reads a period without a unit as hours. */}}
{{- if and (eq $mode "periodic") (regexMatch "^[0-9]+$" $retention) }}{{ $retention = print $retention "h" }}{{ end }}
{{- $_ := set $spec "compaction" (dict "mode" $mode "retention" $retention) }}
{{- end }}
{{- toJson $spec }}
{{- end }}

{{- define "cetcd.etcd.settings" }}
{{- $prefix := include "cetcd.valuePrefix" (first .) }}
{{- $tuningFields := dict "max-request-bytes" "maxRequestBytes" "max-txn-ops" "maxTxnOps" "snapshot-count" "snapshotCount" "heartbeat-interval" "heartbeatIntervalMs" "election-timeout" "electionTimeoutMs" }}
{{- $optionNames := list "cipher-suites" "grpc-keepalive-interval" "grpc-keepalive-min-time" "grpc-keepalive-timeout" "log-level" "max-concurrent-streams" "metrics" "snapshot-catchup-entries" "tls-min-version" "watch-progress-notify-interval" }}
{{- $tuning := dict }}
{{- $options := dict }}
{{- range $flag, $value := omit (last .) "quota-backend-bytes" "auto-compaction-mode" "auto-compaction-retention" }}
{{- $variable := print "ETCD_" (upper $flag | replace "-" "_") }}
{{- if hasKey $tuningFields $flag }}
{{- if not (regexMatch "^[0-9]{1,15}$" $value) }}{{ fail (printf "%sextraEnvVars: %s must be a whole number (got %q)." $prefix $variable $value) }}{{ end }}
{{- $_ := set $tuning (get $tuningFields $flag) (atoi $value) }}
{{- else if has $flag $optionNames }}
{{- $_ := set $options $flag $value }}
{{- else }}
{{- fail (printf "%sextraEnvVars: cetcd cannot set %s, and will not ignore it. Remove it. See docs/guides/etcd-chart.md#values" $prefix $variable) }}
{{- end }}
{{- end }}
{{- $spec := dict }}
{{- with $tuning }}{{ $_ := set $spec "tuning" . }}{{ end }}
{{- with $options }}{{ $_ := set $spec "options" . }}{{ end }}
{{- toJson $spec }}
{{- end }}
