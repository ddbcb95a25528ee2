apiVersion: bulkhead.dev/v1alpha1
kind: GlobalPolicy
metadata: {name: isolate-namespaces}
spec:
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values: [kube-system, staging]   # the exempt namespaces
  policyTypes: [Ingress]
  ingress:
  - from: [{sameNamespace: true}]
