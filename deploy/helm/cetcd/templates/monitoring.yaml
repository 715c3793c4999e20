{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}, labels: {{ include "cetcd.labels" . }}}
spec:
  selector: {matchLabels: {{ include "cetcd.labels" . }}}
  endpoints:
    - port: api
      scheme: https
      tlsConfig: {serverName: localhost, ca: {secret: {name: {{ include "cetcd.tlsSecret" . }}, key: ca.crt}}}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ .Release.Name }}-members, namespace: {{ .Release.Namespace }}, labels: {{ include "cetcd.labels" . }}}
spec:
  namespaceSelector: {matchNames: {{ include "cetcd.namespaces" . }}}
  selector: {matchLabels: {cetcd/role: member}}
  jobLabel: cetcd/instance
  podMetricsEndpoints: [{port: metrics}]
{{- end }}
