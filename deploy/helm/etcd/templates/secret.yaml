{{- $rbac := (.Values.auth | default dict).rbac | default dict }}
{{- $spec := include "cetcd.etcd.security" . | fromJson }}
{{- if and $spec.auth (not $rbac.existingSecret) }}
{{- $metadata := include "cetcd.etcd.metadata" . | fromJson }}
{{- $key := $spec.auth.rootPasswordSecret.key }}
{{- $password := dig "data" $key "" (lookup "v1" "Secret" $metadata.namespace $metadata.name) }}
{{- with $rbac.rootPassword }}{{ $password = include "cetcd.etcd.text" . | b64enc }}{{ end }}
{{- if not (or $password (include "cetcd.seesCluster" .)) }}
{{- $prefix := include "cetcd.valuePrefix" . }}
{{- fail (printf "the chart is being rendered without access to the cluster, so it would generate a different password every time. Set %sauth.rbac.existingSecret or %sauth.rbac.rootPassword. To preview a Helm release instead, add --dry-run=server." $prefix $prefix) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {{ toJson $metadata }}
type: Opaque
data:
  {{ $key }}: {{ $password | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
