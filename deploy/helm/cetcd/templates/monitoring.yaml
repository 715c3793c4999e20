{{- if .Values.monitoring.enabled }}
{{- $labels := (include "cetcd.controlPlaneMetadata" (list .Values.monitoring (include "cetcd.labels" .) dict) | fromJson).labels | toJson }}
{{- $own := printf "job=%q, namespace=%q" .Release.Name .Release.Namespace }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}}
spec:
  selector: {matchLabels: {{ include "cetcd.labels" . }}}
  endpoints:
    - port: api
      scheme: https
      tlsConfig: {serverName: localhost, ca: {secret: {name: {{ include "cetcd.tlsSecret" . }}, key: ca.crt}}}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ .Release.Name }}-members, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}}
spec:
  namespaceSelector: {matchNames: {{ include "cetcd.namespaces" . }}}
  selector: {matchLabels: {cetcd/role: member}}
  jobLabel: cetcd/instance
  podMetricsEndpoints: [{port: metrics}]
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ .Release.Name }}, namespace: {{ .Release.Namespace }}, labels: {{ $labels }}}
spec:
  groups:
    - name: cetcd-control-plane
      rules:
        # A pod that cannot be scheduled is not a scrape target, so `up == 0` would miss it.
        - alert: CetcdControlPlaneDown
          expr: absent(up{ {{- $own -}} } == 1)
          for: 2m
          labels: {severity: critical, namespace: {{ quote .Release.Namespace }}}
          annotations:
            summary: No cetcd pod is responding.
            description: >-
              Clusters keep serving, but they are not being repaired or backed up, and the status of EtcdInstance resources
              is out of date. Run `kubectl -n {{ .Release.Namespace }} describe pods -l app.kubernetes.io/name=cetcd`.
            runbook: docs/guides/kubernetes.md#when-the-control-planes-node-is-lost
        - alert: CetcdControlPlaneStale
          expr: >-
            max(cetcd_leader{ {{- $own -}} }) == 0
            or max(cetcd_store_writable{ {{- $own -}} }) == 0
            or (sum(increase(cetcd_controller_reconciliations_total{ {{- $own -}} }[5m])) == 0 and sum(cetcd_controller_instances{ {{- $own -}} }) > 0)
          for: 2m
          labels: {severity: critical, namespace: {{ quote .Release.Namespace }}}
          annotations:
            summary: cetcd is running, but is not updating its instances.
            description: >-
              No replica is the leader, the metadata store is not writable, or no instance was checked for five minutes.
              Run `kubectl -n {{ .Release.Namespace }} logs deploy/{{ .Release.Name }}`.
            runbook: docs/guides/kubernetes.md#when-a-replica-or-the-store-fails
{{- end }}
