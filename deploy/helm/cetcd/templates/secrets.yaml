{{- if not .Values.masterKeySecret }}
{{- $name := printf "%s-master-key" .Release.Name }}
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, namespace: {{ .Release.Namespace }}, annotations: {helm.sh/resource-policy: keep}}
# Another key in its place would lose every secret and backup.
immutable: true
data: {{ (lookup "v1" "Secret" .Release.Namespace $name).data | default (dict "master.key" (randBytes 32)) | toJson }}
{{- end }}
{{- if not .Values.tlsSecret }}
{{- include "cetcd.certificate" (list . (include "cetcd.tlsSecret" .) (list "localhost" (printf "%s.%s.svc" .Release.Name .Release.Namespace))) }}
{{- end }}
