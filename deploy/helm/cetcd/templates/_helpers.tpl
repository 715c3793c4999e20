{{- /* scripts/publish adds the annotation. A user's own registry or image takes precedence. */}}
{{- define "cetcd.image" }}
{{- $published := and (eq .Values.registry "localhost") (index .Chart.Annotations "image") }}
{{- .Values.image | default $published | default (printf "%s/cetcd:%s" .Values.registry .Chart.AppVersion) }}{{ end }}

{{- define "cetcd.labels" }}{app.kubernetes.io/name: cetcd, app.kubernetes.io/instance: {{ .Release.Name }}}{{ end }}

{{- define "cetcd.storeLabels" }}{app.kubernetes.io/name: cetcd-store, app.kubernetes.io/instance: {{ .Release.Name }}}{{ end }}

{{- define "cetcd.hasOwnEtcd" }}{{ if and (has "etcd" (list .Values.store.kind .Values.store.migrateFrom)) (not .Values.store.url) }}yes{{ end }}{{ end }}

{{- define "cetcd.tlsSecret" }}{{ .Values.tlsSecret | default (printf "%s-tls" .Release.Name) }}{{ end }}

{{- /* The namespaces of instances, each once, as JSON. */}}
{{- define "cetcd.namespaces" }}
{{- $all := list }}{{ range .Values.networks }}{{ $all = append $all .namespace }}{{ end }}{{ $all | uniq | toJson }}
{{- end }}

{{- /* What the Pod Security Standard `restricted` asks of a container. */}}
{{- define "cetcd.containerSecurity" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- /* A Secret with a certificate of an authority of its own, made once. Takes the root, a name, and DNS names. */}}
{{- define "cetcd.certificate" }}
{{- $root := index . 0 }}{{ $name := index . 1 }}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $name }}, namespace: {{ $root.Release.Namespace }}}
type: kubernetes.io/tls
{{- with lookup "v1" "Secret" $root.Release.Namespace $name }}
data: {{ toJson .data }}
{{- else }}
{{- $ca := genCA (printf "%s CA" $name) 3650 }}{{ $leaf := genSignedCert $name nil (index . 2) 3650 $ca }}
data: {{ dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $leaf.Cert) "tls.key" (b64enc $leaf.Key) | toJson }}
{{- end }}
{{- end }}

{{- define "cetcd.settings" -}}
{{ .Values.settings }}
[kubernetes]
agent_image = {{ include "cetcd.image" . | quote }}
{{- with .Values.store.startEmpty }}
start_empty = {{ quote . }}
{{- end }}
replace_after = {{ .Values.replaceAfter | quote }}
control_namespace = {{ .Release.Namespace | quote }}
labelled_clients = {{ .Values.labelledClients }}
custom_resources = {{ .Values.customResources }}
{{- with .Values.drainTaints }}
drain_taints = {{ toJson . }}
{{- end }}
{{- with .Values.resourceNamespaces }}
resource_namespaces = {{ toStrings . | toJson }}
{{- end }}
{{- if or .Values.monitoring.enabled .Values.monitoring.prometheusUrl }}
metrics_namespace = {{ .Values.monitoring.namespace | quote }}
{{- end }}
{{- include "cetcd.allMemberSettings" . }}

[kubernetes.images]
{{- range include "cetcd.offeredVersions" . | fromJsonArray }}
{{ quote . }} = {{ include "cetcd.etcdImage" (list $ .) | quote }}
{{- end }}
{{- include "cetcd.prometheusSettings" . }}
{{- range .Values.networks }}

[[networks]]
id = {{ quote .id }}
runtime = "kubernetes"
namespace = {{ quote .namespace }}
endpoint = {{ .endpoint | default "service" | quote }}
{{- with .storageClass }}
storage_class = {{ quote . }}
{{- end }}
{{- include "cetcd.networkMemberSettings" (list $ .) }}
subnets = [
{{- range .subnets }}
  { id = {{ quote .id }}, zone = {{ int .zone }}{{ with .nodeZone }}, node_zone = {{ quote . }}{{ end }}{{ with .storageClass }}, storage_class = {{ quote . }}{{ end }} },
{{- end }}
]
{{- end }}
{{- end }}

{{- /* The versions that instances can use, as JSON. */}}
{{- define "cetcd.offeredVersions" }}
{{- $versions := .Values.etcd.versions }}
{{- if not (kindIs "slice" $versions) }}{{ $versions = include "cetcd.defaultVersions" . | splitList "," }}{{ end }}
{{- concat $versions (keys .Values.etcd.images) | uniq | sortAlpha | toJson }}
{{- end }}

{{- /* An upgrade keeps the recorded versions, because a private registry may lack newer ones. */}}
{{- define "cetcd.defaultVersions" }}
{{- $existing := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- dig "metadata" "annotations" "cetcd/default-versions" (include "cetcd.recommendedVersions" .) $existing }}
{{- end }}

{{- define "cetcd.storeVersion" }}{{ .Values.store.version | default (include "cetcd.defaultVersions" . | splitList "," | last) }}{{ end }}

{{- /* Takes the root and a version. */}}
{{- define "cetcd.etcdImage" }}
{{- $root := first . }}{{ $version := last . }}
{{- with get $root.Values.etcd.images $version }}{{ . }}
{{- else }}
{{- $repository := $root.Values.etcd.repository }}
{{- if and (not $repository) (ne $root.Values.registry "localhost") }}{{ $repository = printf "%s/etcd" $root.Values.registry }}{{ end }}
{{- $repository = $repository | default (include "cetcd.defaultRepository" $root) }}
{{- if not $repository }}
{{- fail "Set etcd.repository. For etcd's official images, it is gcr.io/etcd-development/etcd. An existing installation without this value uses localhost/etcd." }}
{{- end }}
{{- printf "%s:%s" $repository $version }}
{{- end }}
{{- end }}

{{- /* A new installation of a published chart pulls etcd's official images, and an upgrade keeps its default.
It is empty if a published chart cannot see which of the two it renders. */}}
{{- define "cetcd.defaultRepository" }}
{{- $existing := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- if or $existing (not (index .Chart.Annotations "image")) }}
{{- dig "metadata" "annotations" "cetcd/default-repository" "localhost/etcd" $existing }}
{{- else if include "cetcd.seesCluster" . }}
{{- .Release.IsUpgrade | ternary "localhost/etcd" "gcr.io/etcd-development/etcd" }}
{{- end }}
{{- end }}
