{{- /* The settings `pod_user` and `pod_settings`, as TOML. Takes the root and a `members` value, which may be absent. */}}
{{- define "cetcd.memberSettings" }}
{{- $root := first . }}{{ $members := last . | default dict }}
{{- $user := $members.podUser | default "" }}
{{- if eq (toString $user) "auto" }}
{{- $user = ternary "platform" 65532 ($root.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{- end }}
{{- with $user }}
pod_user = {{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ int64 . }}{{ end }}
{{- end }}
{{- $pods := dict }}
{{- range $key, $value := omit $members "podUser" }}
{{- if not $value }}
{{- else if has $key (list "nodeSelector" "labels" "annotations") }}
{{- $texts := dict }}
{{- range $name, $text := $value }}
{{- if not (kindIs "invalid" $text) }}{{ $_ := set $texts $name (ternary $text (toJson $text) (kindIs "string" $text)) }}{{ end }}
{{- end }}
{{- $_ := set $pods $key $texts }}
{{- else if eq $key "imagePullSecrets" }}
{{- $secrets := list }}
{{- range $value }}{{ $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}{{ end }}
{{- $_ := set $pods $key $secrets }}
{{- else }}
{{- $_ := set $pods $key $value }}
{{- end }}
{{- end }}
{{- with $pods }}
pod_settings = {{ toJson . | toJson }}
{{- end }}
{{- end }}

{{- /* The settings for members that belong in the table `kubernetes`. */}}
{{- define "cetcd.allMemberSettings" }}
{{- include "cetcd.memberSettings" (list . .Values.members) }}
{{- with .Values.clusterDomain }}
cluster_domain = {{ quote . }}
{{- end }}
{{- /* Before 1.32, fsGroup is not applied to ReadWriteOncePod volumes: https://github.com/kubernetes/kubernetes/issues/127170 */}}
{{- with .Values.accessMode | default (ternary "ReadWriteOnce" "" (semverCompare "<1.32.0-0" .Capabilities.KubeVersion.Version)) }}
access_mode = {{ quote . }}
{{- end }}
{{- $jobs := .Values.jobs | default dict }}
{{- with $jobs.storage }}
job_storage = {{ quote . }}
{{- end }}
{{- with $jobs.storageClass }}
{{- if not $jobs.storage }}{{ fail "jobs.storageClass needs jobs.storage, the size of the volume" }}{{ end }}
job_storage_class = {{ quote . }}
{{- end }}
{{- end }}

{{- /* The settings for the members of one network. Takes the root and the network. */}}
{{- define "cetcd.networkMemberSettings" }}
{{- $root := first . }}{{ $network := last . }}
{{- include "cetcd.memberSettings" (list $root $network.members) }}
{{- if ternary $network.instancePodSettings $root.Values.instancePodSettings (kindIs "bool" $network.instancePodSettings) }}
instance_pod_settings = true
{{- end }}
{{- if $network.nodePorts }}
node_ports = true
{{- end }}
{{- range $key, $value := $network.serviceAnnotations }}
{{- if not (kindIs "invalid" $value) }}
service_annotations.{{ toJson $key }} = {{ ternary $value (toJson $value) (kindIs "string" $value) | toJson }}
{{- end }}
{{- end }}
{{- with $network.instanceServiceAnnotations }}
instance_service_annotations = {{ toJson . }}
{{- end }}
{{- end }}

{{- /* Registers the cluster's Prometheus, so that `MonitorSettings` can name it. */}}
{{- define "cetcd.prometheusSettings" }}
{{- with .Values.monitoring.prometheusUrl }}
{{- $monitoring := $.Values.monitoring }}
{{- if not (or $monitoring.enabled $monitoring.scrapePool) }}
{{- fail "monitoring.prometheusUrl needs monitoring.enabled, or monitoring.scrapePool if you do not use the Prometheus Operator" }}
{{- end }}

[[prometheus.external]]
id = {{ $monitoring.prometheusId | default "prom-abcd1234" | quote }}
url = {{ quote . }}
scrape_pool = {{ $monitoring.scrapePool | default (printf "podMonitor/%s/%s-members/0" $.Release.Namespace $.Release.Name) | quote }}
{{- end }}
{{- end }}
