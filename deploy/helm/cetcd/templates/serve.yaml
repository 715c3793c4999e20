{{- $name := .Release.Name }}{{ $namespace := .Release.Namespace }}{{ $labels := include "cetcd.labels" . }}
{{- $shared := eq .Values.store.kind "etcd" }}{{ $from := .Values.store.migrateFrom | default "" }}
{{- $recover := .Values.store.recover }}{{ $maintenance := .Values.maintenance }}{{ $prepare := list "store" "prepare" }}
{{- if not (has .Values.store.kind (list "sqlite" "etcd")) }}{{ fail "store.kind is sqlite or etcd" }}{{ end }}
{{- if and $shared (not .Values.backup.url) }}{{ fail "store.kind=etcd needs backup.url: replicas keep nothing on a disk" }}{{ end }}
{{- if eq $from .Values.store.kind }}{{ fail (printf "store.migrateFrom and store.kind are both %s. Set store.migrateFrom to the kind that has the records, or unset it" $from) }}{{ end }}
{{- include "cetcd.requireStorageClass" . }}
{{- /* Helm reads a number as an integer from --set, and as a float from a file or from reused values. */}}
{{- if kindIs "float64" $recover }}{{ $recover = int64 $recover }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  annotations:
    cetcd/default-versions: {{ include "cetcd.defaultVersions" . | quote }}
    {{- with include "cetcd.defaultRepository" . }}
    cetcd/default-repository: {{ quote . }}
    {{- end }}
data:
  cetcd.toml: {{ include "cetcd.settings" . | toJson }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}, namespace: {{ $namespace }}, labels: {{ $labels }}}
spec:
  replicas: {{ if and $shared (not $maintenance) }}{{ .Values.store.replicas }}{{ else }}1{{ end }}
  {{- /* A migration can start only after the former pods have stopped. */}}
  {{- if and $shared (not $maintenance) (not $from) }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  {{- else }}
  strategy: {type: Recreate}
  {{- end }}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata: {{ include "cetcd.controlPlaneMetadata" (list .Values.controlPlane $labels (dict "kubectl.kubernetes.io/default-container" "cetcd" "checksum/settings" (include "cetcd.settings" . | sha256sum))) }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "cetcd.controlPlanePod" (list . .Values.controlPlane) | nindent 6 }}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $labels }}}}
      {{- if and (or $from $recover) (not $maintenance) }}
      initContainers:
        {{- if eq $from "etcd" }}
        - name: migrate
          {{- include "cetcd.container" (list . $prepare true (list "to-sqlite")) | nindent 10 }}
        {{- end }}
        {{- if $recover }}
        - name: recover
          {{- $step := list "recover" (printf "--name=%v" $recover) }}
          {{- with .Values.store.recoverFrom }}{{ $step = append $step (printf "--from=%s" .) }}{{ end }}
          {{- include "cetcd.container" (list . $prepare $shared $step) | nindent 10 }}
        {{- end }}
        {{- if eq $from "sqlite" }}
        - name: await-migration
          {{- include "cetcd.container" (list . $prepare true (list "await-etcd")) | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: cetcd
          {{- if $maintenance }}
          {{- include "cetcd.container" (list . $prepare $shared (list "maintenance")) | nindent 10 }}
          {{- else }}
          {{- include "cetcd.container" (list . (list "serve" "--listen=[::]:8379") $shared list) | nindent 10 }}
          ports: [{name: api, containerPort: 8379}]
          startupProbe: {httpGet: {path: /healthz, port: api, scheme: HTTPS}, periodSeconds: 1, failureThreshold: 300}
          readinessProbe: {httpGet: {path: /readyz, port: api, scheme: HTTPS}, periodSeconds: 2, timeoutSeconds: 3}
          livenessProbe: {httpGet: {path: /healthz, port: api, scheme: HTTPS}, periodSeconds: 20, timeoutSeconds: 10}
          {{- if $shared }}
          # Until no node sends it new connections.
          lifecycle: {preStop: {sleep: {seconds: 4}}}
          {{- end }}
          {{- end }}
      volumes:
        {{- include "cetcd.volumes" (list . (not $shared)) | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, namespace: {{ $namespace }}, labels: {{ $labels }}}
spec:
  selector: {{ $labels }}
  ipFamilyPolicy: PreferDualStack
  ports: [{name: api, port: 8379, targetPort: api}]
  # A console's stream of changes is opened at the replica that gave its ticket.
  sessionAffinity: ClientIP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $name }}, namespace: {{ $namespace }}}
spec:
  podSelector: {matchLabels: {{ $labels }}}
  ingress: [{ports: [{port: 8379}]}]
{{- if $shared }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}, namespace: {{ $namespace }}}
spec: {maxUnavailable: 1, selector: {matchLabels: {{ $labels }}}}
{{- end }}
{{- if or (not $shared) $from }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
spec: {{ include "cetcd.claim" (list . (lookup "v1" "PersistentVolumeClaim" $namespace $name).spec) }}
{{- end }}
