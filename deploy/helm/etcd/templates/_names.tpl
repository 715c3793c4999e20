{{- /* The name that Bitnami's charts give their objects. */}}
{{- define "cetcd.etcd.name" }}
{{- $release := replace "." "-" .Release.Name }}
{{- $chart := .Values.nameOverride | default .Chart.Name }}
{{- $joined := ternary $release (printf "%s-%s" $release $chart) (contains $chart $release) }}
{{- .Values.fullnameOverride | default $joined | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- /* Parents call this for the name of the password's Secret. Templates are global, so it also replaces the one that a
release's other Bitnami charts use. It must give the same names for them. */}}
{{- define "common.names.fullname" }}{{ include "cetcd.etcd.name" . }}{{ end }}

{{- /* A scalar as text. Helm reads a number from a file as a float, which `toString` may write with an exponent. */}}
{{- define "cetcd.etcd.text" }}{{ if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}{{ end }}

{{- /* A value as JSON under the key `value`. Takes the root and the value, which may be or contain a template. */}}
{{- define "cetcd.etcd.rendered" }}
{{- $text := ternary (last .) (toYaml (last .)) (kindIs "string" (last .)) }}
{{- if contains "{{" $text }}{{ $text = tpl $text (first .) }}{{ end }}
{{- $parsed := printf "value:%s" (nindent 2 $text) | fromYaml }}
{{- with $parsed.Error }}{{ fail (printf "a value of the etcd chart is not valid YAML: %s" .) }}{{ end }}
{{- toJson $parsed }}
{{- end }}

{{- /* A map whose values are all text, as JSON. */}}
{{- define "cetcd.etcd.textMap" }}
{{- $texts := dict }}
{{- range $key, $value := . }}{{ $_ := set $texts $key (include "cetcd.etcd.text" $value) }}{{ end }}
{{- toJson $texts }}
{{- end }}

{{- /* The metadata of the resource and of the Secret, as JSON. */}}
{{- define "cetcd.etcd.metadata" }}
{{- $metadata := dict "name" (include "cetcd.etcd.name" .) "namespace" (.Values.namespaceOverride | default .Release.Namespace) }}
{{- range $field, $value := dict "labels" .Values.commonLabels "annotations" .Values.commonAnnotations }}
{{- with (include "cetcd.etcd.rendered" (list $ $value) | fromJson).value }}
{{- $_ := set $metadata $field (include "cetcd.etcd.textMap" . | fromJson) }}
{{- end }}
{{- end }}
{{- toJson $metadata }}
{{- end }}
