{{- /* Fails for the values of Bitnami's chart that cannot be ignored: data would be exposed, lost or unreachable. */}}
{{- define "cetcd.etcd.refuseValues" }}
{{- $values := .Values }}
{{- $rbac := ($values.auth | default dict).rbac | default dict }}
{{- $client := ($values.auth | default dict).client | default dict }}
{{- $persistence := $values.persistence | default dict }}
{{- $retention := $values.persistentVolumeClaimRetentionPolicy | default dict }}
{{- $service := $values.service | default dict }}
{{- $policy := $values.networkPolicy | default dict }}
{{- $refused := dict }}

{{- if $client.existingSecret }}
{{- $_ := set $refused "auth.client.existingSecret" "cetcd issues the certificates. Name your CA in instance.spec.tls.caSecret." }}
{{- end }}
{{- if and (eq (toString $rbac.allowNoneAuthentication) "false") (not (or $rbac.create $rbac.enabled)) }}
{{- $_ := set $refused "auth.rbac.allowNoneAuthentication" "It is false, so auth.rbac.create must be true." }}
{{- end }}
{{- if and (eq (toString $policy.allowExternal) "false") (ne (toString $policy.enabled) "false") }}
{{- $_ := set $refused "networkPolicy.allowExternal" "Restrict the clients with the value labelledClients of the service's chart." }}
{{- end }}

{{- $static := dict "existingClaim" $persistence.existingClaim "selector" $persistence.selector "storageClass" (eq (toString $persistence.storageClass) "-") }}
{{- range $key, $isSet := $static }}
{{- if $isSet }}{{ $_ := set $refused (print "persistence." $key) "Members get new volumes of a storage class. Import the data of an existing volume." }}{{ end }}
{{- end }}
{{- if and $retention.enabled (eq (toString $retention.whenDeleted) "Delete") }}
{{- $_ := set $refused "persistentVolumeClaimRetentionPolicy.whenDeleted" "Removing the old StatefulSet would delete its PVCs. If it exists, first apply Retain with the old chart." }}
{{- end }}
{{- if ($values.startFromSnapshot | default dict).enabled }}
{{- $_ := set $refused "startFromSnapshot.enabled" "Run `cetcd import` with the snapshot, and set instance.id." }}
{{- end }}
{{- if ($values.disasterRecovery | default dict).enabled }}
{{- $_ := set $refused "disasterRecovery.enabled" "Snapshots go to the service's backup.url instead. Set their schedule in instance.spec.backup." }}
{{- end }}

{{- range list "configuration" "existingConfigmap" "extraEnvVarsCM" "extraEnvVarsSecret" "command" "args" }}
{{- if get $values . }}{{ $_ := set $refused . "The chart cannot check these settings. Use extraEnvVars or instance.spec." }}{{ end }}
{{- end }}
{{- range list "initContainers" "sidecars" "extraDeploy" }}
{{- if get $values . }}{{ $_ := set $refused . "The chart creates no containers or objects of yours. Deploy them separately." }}{{ end }}
{{- end }}

{{- if ne ($service.type | default "ClusterIP") "ClusterIP" }}
{{- $_ := set $refused "service.type" "The Service is a DNS alias. For clients outside Kubernetes, open the instance's public address." }}
{{- end }}
{{- range $key, $port := dict "service.port" $service.port "service.ports.client" ($service.ports | default dict).client }}
{{- if and $port (ne (int $port) 2379) }}{{ $_ := set $refused $key "The port must be 2379." }}{{ end }}
{{- end }}

{{- with $refused }}
{{- $lines := list }}
{{- range $key, $step := . }}{{ $lines = append $lines (printf "  %s%s: %s" (include "cetcd.valuePrefix" $) $key $step) }}{{ end }}
{{- fail (printf "cetcd's etcd chart cannot apply these values, and will not ignore them. Remove them:\n%s\nSee docs/guides/etcd-chart.md#values" (join "\n" $lines)) }}
{{- end }}
{{- end }}
