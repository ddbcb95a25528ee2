# The built-in roles get the same access to Policy as to NetworkPolicy. admin includes edit, which includes view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-view
  labels:
    {{- include "bulkhead.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- {apiGroups: [bulkhead.dev], resources: [policies, servicegraphs], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-edit
  labels:
    {{- include "bulkhead.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
# Never servicegraphs: the daemons restore learned connections from them.
- {apiGroups: [bulkhead.dev], resources: [policies], verbs: [create, update, patch, delete, deletecollection]}
---
# These Leases show whether the service graphs and the statuses of policies are current. They contain no names.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: bulkhead-heartbeat
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [bulkhead-graphs, bulkhead-status], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: bulkhead-heartbeat
  namespace: {{ .Release.Namespace }}
  labels: {{- include "bulkhead.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: bulkhead-heartbeat}
subjects:
{{- range .Values.teamGroups | default (list "system:authenticated") }}
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: {{ quote . }}}
{{- end }}
