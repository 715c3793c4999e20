{{- /* Without access to the cluster, the chart cannot find the Secrets that it generated, and would replace them. */}}
{{- $unnamed := list }}{{ $release := .Release.Name }}
{{- if not .Values.masterKeySecret }}
{{- $unnamed = append $unnamed (printf "masterKeySecret: master.key, 32 random bytes (generated as %s-master-key)" $release) }}
{{- end }}
{{- if not .Values.tlsSecret }}
{{- $unnamed = append $unnamed (printf "tlsSecret: ca.crt, tls.crt and tls.key for %s.%s.svc and localhost (generated as %s-tls)" $release .Release.Namespace $release) }}
{{- end }}
{{- range list "client" "peer" }}
{{- if and (include "cetcd.hasOwnEtcd" $) (not (get $.Values.store (printf "%sSecret" .))) }}
{{- $unnamed = append $unnamed (printf "store.%sSecret: ca.crt, tls.crt and tls.key for *.%s-store.%s.svc (generated as %s-store-%s)" . $release $.Release.Namespace $release .) }}
{{- end }}
{{- end }}
{{- if and $unnamed (not (include "cetcd.seesCluster" .)) }}
{{- fail (printf `the chart is being rendered without access to the cluster, so it would generate different keys every time.
Create these Secrets yourself, and name them in these values:
  %s
If cetcd is already installed, copy its generated Secrets to new names and use the copies.
See "Deploy with GitOps" in docs/guides/kubernetes.md. To preview a Helm release instead, add --dry-run=server.` (join "\n  " $unnamed)) }}
{{- end }}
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
