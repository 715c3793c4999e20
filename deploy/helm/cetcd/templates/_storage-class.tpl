{{- /* Storage classes are listed only at an installation that creates ClusterRoles anyway: a forbidden lookup fails the whole
command. The result is `default`, `no-default`, `none`, or empty if it is not known. */}}
{{- define "cetcd.storageClasses" }}
{{- if and .Release.IsInstall (eq (toString .Values.readNodes) "true") (include "cetcd.seesCluster" .) }}
{{- $state := "none" }}
{{- range (lookup "storage.k8s.io/v1" "StorageClass" "" "").items }}
{{- $marks := .metadata.annotations | default dict }}
{{- if has "true" (list (get $marks "storageclass.kubernetes.io/is-default-class") (get $marks "storageclass.beta.kubernetes.io/is-default-class")) }}
{{- $state = "default" }}
{{- else if eq $state "none" }}
{{- $state = "no-default" }}
{{- end }}
{{- end }}
{{- $state }}
{{- end }}
{{- end }}

{{- /* Whether the store needs a new volume of the default class. */}}
{{- define "cetcd.storeNeedsDefaultClass" }}
{{- $claim := ternary .Release.Name (printf "data-%s-store-0" .Release.Name) (eq .Values.store.kind "sqlite") }}
{{- $hasClaim := or (eq .Values.store.kind "sqlite") (include "cetcd.hasOwnEtcd" .) }}
{{- if and .Release.IsInstall $hasClaim (not .Values.store.storageClass) }}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim) }}yes{{ end }}
{{- end }}
{{- end }}

{{- /* The values that rely on the default class, separated by commas. */}}
{{- define "cetcd.unsetStorageClasses" }}
{{- $unset := list }}
{{- if include "cetcd.storeNeedsDefaultClass" . }}{{ $unset = append $unset "store.storageClass" }}{{ end }}
{{- range $index, $network := .Values.networks }}
{{- range $network.subnets }}
{{- if not (or .storageClass $network.storageClass) }}{{ $unset = append $unset (printf "networks[%d].storageClass" $index) }}{{ end }}
{{- end }}
{{- end }}
{{- uniq $unset | join ", " }}
{{- end }}

{{- /* `helm install --wait` would only time out. A cluster without any class may get its provisioner later, and a volume without
a class may have been made for the store. */}}
{{- define "cetcd.requireStorageClass" }}
{{- if and (include "cetcd.storeNeedsDefaultClass" .) (eq (include "cetcd.storageClasses" .) "no-default") }}
{{- $hasVolume := false }}
{{- range (lookup "v1" "PersistentVolume" "" "").items }}
{{- if and (not .spec.storageClassName) (ne (dig "status" "phase" "" .) "Bound") }}{{ $hasVolume = true }}{{ end }}
{{- end }}
{{- if not $hasVolume }}
{{- fail (printf "Kubernetes has no default storage class, so the store's PVC would stay pending. Make a class the default, or set %s. `kubectl get storageclasses` lists the classes." (include "cetcd.unsetStorageClasses" .)) }}
{{- end }}
{{- end }}
{{- end }}
