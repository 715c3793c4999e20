{{- $name := printf "%s-%s" .Release.Namespace .Release.Name }}
{{- $subject := dict "kind" "ServiceAccount" "name" .Release.Name "namespace" .Release.Namespace | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  {{- with (.Values.serviceAccount | default dict).annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ quote $value }}
    {{- end }}
  {{- end }}
{{- range include "cetcd.namespaces" . | fromJsonArray }}
{{- if and $.Values.createNamespaces (ne . $.Release.Namespace) }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ . }}
  labels: {pod-security.kubernetes.io/enforce: restricted}
  annotations: {helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: "Prune=false,Delete=false"}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}, namespace: {{ . }}}
rules:
  - {apiGroups: [""], resources: [pods, persistentvolumeclaims, services, secrets, configmaps], verbs: &all [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/resize], verbs: [patch]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: *all}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: *all}
  {{- if $.Values.customResources }}
  {{- include "cetcd.resourceRules" . | nindent 2 }}
  - {apiGroups: [""], resources: [events], verbs: [create]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}, namespace: {{ . }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- end }}
{{- if .Values.customResources }}
{{- range .Values.resourceNamespaces | default list | uniq }}
{{- if not (has . (include "cetcd.namespaces" $ | fromJsonArray)) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}, namespace: {{ quote . }}}
rules:
  {{- include "cetcd.resourceRules" . | nindent 2 }}
  # Where OwnerReferencesPermissionEnforcement is on, as on OpenShift, changing an object's owners needs `delete`.
  - {apiGroups: [""], resources: [secrets, services], verbs: [get, create, patch, delete]}
  # An empty instance must not take the name of an earlier etcd whose claim still exists.
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}, namespace: {{ quote . }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- end }}
{{- end }}
{{- if kindIs "bool" .Values.clusterWideResources | ternary .Values.clusterWideResources .Values.readNodes }}
---
# A Role is deleted with its namespace, possibly before cetcd has removed its finalizer from the resources there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $name }}-resources}
rules:
  {{- include "cetcd.resourceRules" . | nindent 2 }}
  - {apiGroups: [""], resources: [namespaces], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ $name }}-resources}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-resources}
subjects: [{{ $subject }}]
{{- end }}
{{- end }}
{{- if .Values.readNodes }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $name }}}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  # A Role is deleted with its namespace. This rule lets cetcd see that the namespace is gone.
  - {apiGroups: [""], resources: [namespaces], resourceNames: {{ include "cetcd.namespaces" . }}, verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{{ $subject }}]
{{- end }}
{{- if .Values.protectMembers }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: {{ $name }}}
spec:
  matchConstraints:
    objectSelector: {matchExpressions: [{key: cetcd/instance, operator: Exists}]}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods, persistentvolumeclaims, configmaps]}]
  matchConditions:
    - name: member-or-anchor
      expression: >-
        request.resource.resource == 'configmaps'
        ? oldObject.metadata.name == oldObject.metadata.labels['cetcd/instance']
        : 'cetcd/role' in oldObject.metadata.labels && oldObject.metadata.labels['cetcd/role'] == 'member'
  validations:
    - expression: >-
        request.userInfo.username in ['system:serviceaccount:{{ .Release.Namespace }}:{{ .Release.Name }}', 'system:kube-controller-manager', 'system:kube-scheduler']
        || request.userInfo.groups.exists(group, group in ['system:nodes', 'system:serviceaccounts:kube-system'])
        || 'cetcd/may-delete' in oldObject.metadata.labels
      message: This object belongs to an etcd instance. To delete it anyway, first add the label cetcd/may-delete=true.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: {{ $name }}}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ include "cetcd.namespaces" . }}}]}
{{- end }}
{{- define "cetcd.resourceRules" -}}
- {apiGroups: [cetcd.io], resources: [etcdinstances, etcdbackups], verbs: [get, list, watch, patch]}
- {apiGroups: [cetcd.io], resources: [etcdinstances/status, etcdbackups/status], verbs: [patch]}
{{- end }}
