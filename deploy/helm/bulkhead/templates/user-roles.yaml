{{- range $role, $verbs := dict "view" "get, list, watch" "edit" "create, update, patch, delete, deletecollection" }}
---
# The built-in role gets the same access to Policy as it has to NetworkPolicy. admin includes edit, which includes view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: bulkhead-{{ $role }}
  labels:
    {{- include "bulkhead.labels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
rules:
- {apiGroups: [bulkhead.dev], resources: [policies], verbs: [{{ $verbs }}]}
{{- end }}
