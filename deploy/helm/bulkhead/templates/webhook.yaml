{{- with include "bulkhead.webhookPort" . }}
{{- $version := $.Capabilities.KubeVersion.Version }}
apiVersion: v1
kind: Service
metadata:
  name: bulkhead-webhook
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
spec:
  selector: {app.kubernetes.io/name: bulkhead, app.kubernetes.io/component: daemon}
  ports:
  - {name: webhook, port: 443, targetPort: {{ . }}, appProtocol: https}
---
# The elected daemon writes a certificate and a token into this Secret.
apiVersion: v1
kind: Secret
metadata:
  name: bulkhead-webhook
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
---
# The webhook only warns. The elected daemon adds caBundle and service.path.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: bulkhead-webhook
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
webhooks:
{{- range $name := list "policies" "modes" }}
- name: {{ $name }}.preview.bulkhead.dev
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  sideEffects: None
  timeoutSeconds: 2
  clientConfig:
    service: {name: bulkhead-webhook, namespace: {{ $.Release.Namespace }}, port: 443}
  {{- if eq $name "policies" }}
  rules:
  - apiGroups: [networking.k8s.io]
    apiVersions: [v1]
    resources: [networkpolicies]
    operations: [CREATE, UPDATE, DELETE]
  - apiGroups: [policy.networking.k8s.io]
    apiVersions: [v1alpha1, v1alpha2, v1beta1]
    resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
    operations: [CREATE, UPDATE, DELETE]
  - apiGroups: [bulkhead.dev]
    apiVersions: [v1alpha1]
    resources: [policies, globalpolicies, addressgroups]
    operations: [CREATE, UPDATE, DELETE]
  - apiGroups: [networking.k8s.io]
    apiVersions: [v1]
    resources: [ingresses]
    operations: [CREATE, UPDATE]
  - apiGroups: [gateway.networking.k8s.io]
    apiVersions: ["*"]
    resources: [httproutes, grpcroutes, tlsroutes, tcproutes, udproutes]
    operations: [CREATE, UPDATE]
  {{- else }}
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    resources: [namespaces]
    operations: [CREATE, UPDATE]
  {{- end }}
  {{- if semverCompare ">=1.28.0-0" $version }}
  matchConditions:
  {{- if eq $name "policies" }}
  # An unreachable webhook must not delay the deletion of a namespace.
  - name: not-a-collector
    expression: >-
      !(request.userInfo.username in ['system:kube-controller-manager',
      'system:serviceaccount:kube-system:namespace-controller', 'system:serviceaccount:kube-system:generic-garbage-collector'])
  {{- else }}
  - name: mode-changes
    expression: >-
      [[object, oldObject], [oldObject, object]].exists(o, o[0] != null && ['labels', 'annotations'].exists(f,
      f in o[0].metadata && o[0].metadata[f].exists(k,
      (f == 'labels' ? k == 'bulkhead.dev/mode' : k.startsWith('mode.bulkhead.dev/')) &&
      !(o[1] != null && f in o[1].metadata && k in o[1].metadata[f] && o[1].metadata[f][k] == o[0].metadata[f][k]))))
  {{- end }}
  {{- else if eq $name "modes" }}
  objectSelector:
    matchExpressions:
    - {key: bulkhead.dev/mode, operator: Exists}
  {{- end }}
{{- end }}
# The elected daemon calls this one with a dry run, to find out whether the API server can reach the port.
- name: reachability.preview.bulkhead.dev
  admissionReviewVersions: [v1]
  failurePolicy: Ignore
  sideEffects: None
  timeoutSeconds: 2
  clientConfig:
    service: {name: bulkhead-webhook, namespace: {{ $.Release.Namespace }}, port: 443}
  rules:
  - {apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE]}
  objectSelector:
    matchLabels: {bulkhead.dev/reachability: "true"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-webhook
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
rules:
- {apiGroups: [""], resources: [secrets], resourceNames: [bulkhead-webhook], verbs: [get, watch, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-webhook
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-webhook}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: {{ $.Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-webhook
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
rules:
- {apiGroups: [admissionregistration.k8s.io], resources: [validatingwebhookconfigurations], resourceNames: [bulkhead-webhook], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-webhook
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-webhook}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: {{ $.Release.Namespace }}}
{{- if semverCompare ">=1.30.0-0" $version }}
---
# RBAC cannot limit a patch to certain fields. Without this policy, a daemon could make the webhook match any object.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: bulkhead-webhook
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [admissionregistration.k8s.io], apiVersions: [v1], resources: [validatingwebhookconfigurations], operations: [UPDATE]}
  matchConditions:
  - name: bulkhead
    expression: request.userInfo.username == 'system:serviceaccount:{{ $.Release.Namespace }}:bulkhead'
  validations:
  - expression: >-
      size(object.webhooks) == size(oldObject.webhooks) && object.webhooks.all(w, oldObject.webhooks.exists(o, w.name == o.name
      {{- range list "rules" "failurePolicy" "matchPolicy" "namespaceSelector" "objectSelector" "matchConditions" "sideEffects" "timeoutSeconds" "admissionReviewVersions" "clientConfig.?url" "clientConfig.?service.?namespace" "clientConfig.?service.?name" "clientConfig.?service.?port" }}
      && w.?{{ . }} == o.?{{ . }}
      {{- end }}))
      {{- range list "labels" "annotations" "finalizers" "ownerReferences" }}
      && object.metadata.?{{ . }} == oldObject.metadata.?{{ . }}
      {{- end }}
    message: Bulkhead may change only the certificate and the path of its webhook
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: bulkhead-webhook
  labels: {{- include "bulkhead.labels" $ | nindent 4 }}
spec:
  policyName: bulkhead-webhook
  validationActions: [Deny]
{{- end }}
{{- end }}
