{{- /* Several replicas cannot mount the SQLite store's claim, so a Job moves its records to etcd while they wait. */}}
{{- define "cetcd.migrationPod" -}}
metadata: {{ include "cetcd.controlPlaneMetadata" (list .Values.controlPlane (include "cetcd.migrationLabels" .) dict) }}
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ .Release.Name }}
  automountServiceAccountToken: false
  {{- include "cetcd.controlPlanePod" (list . .Values.controlPlane) | nindent 2 }}
  containers:
    - name: migrate
      {{- include "cetcd.container" (list . (list "store" "prepare") true (list "to-etcd")) | nindent 6 }}
  volumes:
    {{- include "cetcd.volumes" (list . true) | nindent 4 }}
{{- end }}
{{- if and (eq (toString .Values.store.migrateFrom) "sqlite") (not .Values.maintenance) }}
{{- $pod := include "cetcd.migrationPod" . }}
apiVersion: batch/v1
kind: Job
metadata:
  # The pod template of a Job is immutable, so each template gets its own Job. A repeated run changes nothing.
  name: {{ .Release.Name | trunc 46 | trimSuffix "-" }}-migrate-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "cetcd.migrationLabels" . }}
spec:
  backoffLimit: 100
  template:
    {{- $pod | nindent 4 }}
{{- end }}
