{{- if (.Values.instance | default dict).name }}
{{- include "cetcd.ownInstance" . | fromJson | toYaml }}
{{- end }}

{{- /* The resource of the value `instance`, as JSON. */}}
{{- define "cetcd.ownInstance" }}
{{- if ne (toString .Values.customResources) "true" }}{{ fail "instance.name needs customResources=true" }}{{ end }}
{{- $vpc := (.Values.instance.spec | default dict).vpcId }}
{{- $namespace := "" }}
{{- range .Values.networks }}
{{- if and (not $namespace) (or (not $vpc) (eq (toString .id) (toString $vpc))) }}{{ $namespace = toString .namespace }}{{ end }}
{{- end }}
{{- if not $namespace }}{{ fail "instance.name needs a network. Check networks and instance.spec.vpcId" }}{{ end }}
{{- $newest := "" }}
{{- range include "cetcd.offeredVersions" . | fromJsonArray }}
{{- if or (not $newest) (semverCompare (print ">" $newest) .) }}{{ $newest = . }}{{ end }}
{{- end }}
{{- /* The clients' Service and Secret are deleted with the resource, and clients must outlive the control plane. */}}
{{- $kept := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
{{- $metadata := dict "name" .Values.instance.name "namespace" $namespace "annotations" $kept }}
{{- include "cetcd.instance" (dict "root" . "metadata" $metadata "spec" (dict "version" $newest)) }}
{{- end }}
