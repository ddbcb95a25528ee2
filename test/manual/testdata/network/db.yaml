apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}   # the pods that this policy protects
  policyTypes: [Ingress]                  # deny every incoming call that no rule allows
  ingress:
  - from:
    - podSelector: {matchLabels: {app: cart}}
    ports:
    - {protocol: TCP, port: 5432}         # the container's port, not the Service's
