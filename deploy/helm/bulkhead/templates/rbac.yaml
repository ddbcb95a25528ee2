apiVersion: v1
kind: ServiceAccount
metadata:
  name: bulkhead
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
  {{- include "bulkhead.keep" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
rules:
# Addresses and labels.
- apiGroups: [""]
  resources: [pods, namespaces, nodes, services]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
# The record of the kubectl plugin's commands, which raise no alert if they reduce protection.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [bulkhead-changes]
  verbs: [get]
# Jobs that have not run yet, for bulkhead review.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [list]
# Controllers without replicas, whose labels are no typo in a policy, and the templates that the labels of pods come from.
- apiGroups: [apps]
  resources: [deployments, statefulsets]
  verbs: [list]
# Services that the API server calls, for generated policies.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
  verbs: [list]
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [list]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list]
# Routes, whose controllers call their backends.
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [list]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, gatewayclasses, referencegrants, httproutes, grpcroutes, tlsroutes, tcproutes, udproutes]
  verbs: [list]
# Policies.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch]
- apiGroups: [policy.networking.k8s.io]
  resources: [clusternetworkpolicies, adminnetworkpolicies, baselineadminnetworkpolicies]
  verbs: [get, list, watch]
- apiGroups: [bulkhead.dev]
  resources: [policies, globalpolicies, addressgroups]
  verbs: [get, list, watch]
# Waiting for a policy kind that is not defined yet.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - policies.bulkhead.dev
  - globalpolicies.bulkhead.dev
  - addressgroups.bulkhead.dev
  - clusternetworkpolicies.policy.networking.k8s.io
  - adminnetworkpolicies.policy.networking.k8s.io
  - baselineadminnetworkpolicies.policy.networking.k8s.io
  verbs: [watch]
# The time of the installation: pods created after it always get rules.
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [bulkhead]
  verbs: [get]
# Reporting.
- apiGroups: [bulkhead.dev]
  resources: [policies/status, globalpolicies/status, addressgroups/status]
  verbs: [patch]
- apiGroups: [bulkhead.dev]
  resources: [servicegraphs]
  verbs: [list, create, patch, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-election
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
rules:
# One elected daemon writes cluster-wide results. RBAC cannot limit create to a name.
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [bulkhead], verbs: [get, update]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [bulkhead-graphs, bulkhead-status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-election
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-election}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: {{ .Release.Namespace }}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: bulkhead-holder
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
  {{- include "bulkhead.keep" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-holder
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
rules:
# A node is also cleaned up when the namespace is deleted.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
{{- if include "bulkhead.nodesGenerateKey" . }}
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [bulkhead-gossip]
  verbs: [watch, patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-holder
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-holder}
subjects:
- {kind: ServiceAccount, name: bulkhead-holder, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-holder
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
rules:
# A node is also cleaned up when the DaemonSet no longer selects it.
- {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-holder
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-holder}
subjects:
- {kind: ServiceAccount, name: bulkhead-holder, namespace: {{ .Release.Namespace }}}
---
# What the cleanup containers need while the other objects are being deleted.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-cleanup
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
  {{- include "bulkhead.keep" . }}
rules:
# A node is cleaned up when the DaemonSet is deleted, and not when a pod is replaced.
- {apiGroups: [apps], resources: [daemonsets], resourceNames: [bulkhead, bulkhead-holder], verbs: [get, list, watch]}
# No policy stays Enforced.
- {apiGroups: [bulkhead.dev], resources: [policies, globalpolicies, addressgroups], verbs: [get, list]}
- {apiGroups: [bulkhead.dev], resources: [policies/status, globalpolicies/status, addressgroups/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bulkhead-cleanup
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
  {{- include "bulkhead.keep" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: bulkhead-cleanup}
subjects:
- {kind: ServiceAccount, name: bulkhead, namespace: {{ .Release.Namespace }}}
- {kind: ServiceAccount, name: bulkhead-holder, namespace: {{ .Release.Namespace }}}
