apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: blog}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
  ingress:
  - from: [{podSelector: {matchLabels: {app: web}}}]
    ports: [{protocol: TCP, port: 15008}]   # the tunnel, which leads to every TCP port
