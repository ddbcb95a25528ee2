{{- with .Values.startupTaint }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-startup-taint
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
rules:
- {apiGroups: [""], resources: [nodes], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-startup-taint
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-startup-taint}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: {{ $.Release.Namespace }}}
{{- if semverCompare ">=1.30.0-0" $.Capabilities.KubeVersion.Version }}
---
# RBAC cannot limit a patch to one field or to the caller's node. This policy does.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: bulkhead-startup-taint
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], resources: [nodes], operations: [UPDATE]}
  matchConditions:
  - name: bulkhead
    expression: request.userInfo.username == 'system:serviceaccount:{{ $.Release.Namespace }}:bulkhead'
  validations:
  - expression: >-
      has(request.userInfo.extra) && 'authentication.kubernetes.io/node-name' in request.userInfo.extra &&
      object.metadata.name in request.userInfo.extra['authentication.kubernetes.io/node-name']
    message: Bulkhead may change only the node on which it runs
  - expression: >-
      object.spec.?taints.orValue([]) == oldObject.spec.?taints.orValue([]).filter(t, t.key != '{{ . }}')
      {{- range list "metadata.?labels" "metadata.?annotations" "metadata.?finalizers" "metadata.?ownerReferences" "metadata.?generateName" "spec.?unschedulable" "spec.?podCIDR" "spec.?podCIDRs" "spec.?providerID" "spec.?configSource" }}
      && object.{{ . }} == oldObject.{{ . }}
      {{- end }}
    message: Bulkhead may only remove the taint {{ . }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: bulkhead-startup-taint
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
spec:
  policyName: bulkhead-startup-taint
  validationActions: [Deny]
{{- end }}
{{- end }}
