{{- $name := .Release.Name }}{{ $namespace := .Release.Namespace }}{{ $labels := include "cetcd.labels" . }}
{{- $shared := eq .Values.store.kind "etcd" }}{{ $url := .Values.store.url }}{{ $storeSecret := .Values.store.tlsSecret }}
{{- if not (has .Values.store.kind (list "sqlite" "etcd")) }}{{ fail "store.kind is sqlite or etcd" }}{{ end }}
{{- if and $shared (not .Values.backup.url) }}{{ fail "store.kind=etcd needs backup.url: replicas keep nothing on a disk" }}{{ end }}
{{- if include "cetcd.hasOwnEtcd" . }}
{{- $host := printf "%s-store-%%d.%s-store.%s.svc:2379" $name $name $namespace }}
{{- $url = printf "etcd://%s,%s,%s" (printf $host 0) (printf $host 1) (printf $host 2) }}{{ $storeSecret = printf "%s-store-client" $name }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}, namespace: {{ $namespace }}}
data:
  cetcd.toml: {{ include "cetcd.settings" . | toJson }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}, namespace: {{ $namespace }}, labels: {{ $labels }}}
spec:
  {{- if $shared }}
  replicas: {{ .Values.store.replicas }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  {{- else }}
  replicas: 1
  strategy: {type: Recreate}
  {{- end }}
  selector: {matchLabels: {{ $labels }}}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {checksum/settings: {{ include "cetcd.settings" . | sha256sum | quote }}}
    spec:
      serviceAccountName: {{ $name }}
      # Variables of Services would be taken for settings.
      enableServiceLinks: false
      securityContext: {{ include "cetcd.podSecurity" . }}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {{ $labels }}}}
      containers:
        - name: cetcd
          image: {{ include "cetcd.image" . | quote }}
          args:
            - serve
            - --listen=0.0.0.0:8379
            - --config=/etc/cetcd/cetcd.toml
            - --master-key=/secrets/master-key/master.key
            {{- if $shared }}
            - --store={{ $url }}
            {{- if $storeSecret }}
            - --store-ca=/secrets/store/ca.crt
            - --store-cert=/secrets/store/tls.crt
            - --store-key=/secrets/store/tls.key
            {{- end }}
            {{- end }}
          env:
            - {name: CETCD_TLS_CERT, value: /secrets/tls/tls.crt}
            - {name: CETCD_TLS_KEY, value: /secrets/tls/tls.key}
            # For the command line in this pod.
            - {name: CETCD_ENDPOINT, value: "https://localhost:8379"}
            - {name: CETCD_CA_FILE, value: /secrets/tls/ca.crt}
            {{- with .Values.backup.url }}
            - {name: CETCD_BACKUP_URL, value: {{ quote . }}}
            {{- end }}
          {{- with .Values.backup.secret }}
          envFrom: [{secretRef: {name: {{ . }}}}]
          {{- end }}
          ports: [{name: api, containerPort: 8379}]
          resources: {{ toJson .Values.resources }}
          securityContext: {{ include "cetcd.containerSecurity" . }}
          startupProbe: {httpGet: {path: /healthz, port: api, scheme: HTTPS}, periodSeconds: 1, failureThreshold: 300}
          readinessProbe: {httpGet: {path: /readyz, port: api, scheme: HTTPS}, periodSeconds: 2, timeoutSeconds: 3}
          livenessProbe: {httpGet: {path: /healthz, port: api, scheme: HTTPS}, periodSeconds: 20, timeoutSeconds: 10}
          {{- if $shared }}
          # Until no node sends it new connections.
          lifecycle: {preStop: {sleep: {seconds: 4}}}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cetcd}
            - {name: tmp, mountPath: /tmp}
            - {name: settings, mountPath: /etc/cetcd}
            - {name: master-key, mountPath: /secrets/master-key}
            - {name: tls, mountPath: /secrets/tls}
            {{- if $storeSecret }}
            - {name: store, mountPath: /secrets/store}
            {{- end }}
      volumes:
        - {name: data, {{ if $shared }}emptyDir: {}{{ else }}persistentVolumeClaim: {claimName: {{ $name }}}{{ end }}}
        - {name: tmp, emptyDir: {}}
        - {name: settings, configMap: {name: {{ $name }}}}
        - {name: master-key, secret: {secretName: {{ .Values.masterKeySecret | default (printf "%s-master-key" $name) }}, defaultMode: 0440}}
        - {name: tls, secret: {secretName: {{ include "cetcd.tlsSecret" . }}, defaultMode: 0440}}
        {{- with $storeSecret }}
        - {name: store, secret: {secretName: {{ . }}, defaultMode: 0440}}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, namespace: {{ $namespace }}, labels: {{ $labels }}}
spec:
  selector: {{ $labels }}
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
---
{{- if $shared }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}, namespace: {{ $namespace }}}
spec: {maxUnavailable: 1, selector: {matchLabels: {{ $labels }}}}
{{- else }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: {{ $name }}, namespace: {{ $namespace }}, annotations: {helm.sh/resource-policy: keep}}
spec: {{ include "cetcd.claim" . }}
{{- end }}
