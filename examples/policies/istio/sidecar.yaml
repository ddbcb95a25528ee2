apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: api, namespace: shop}
spec:
  podSelector: {matchLabels: {app: api}}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: [{podSelector: {matchLabels: {app: web}}}]
    ports: [{protocol: TCP, port: 8080}]   # the application's port, not the sidecar's
  egress:
  - to: [{podSelector: {matchLabels: {app: db}}}]
    ports: [{protocol: TCP, port: 5432}]
  - name: istiod                           # the sidecar's configuration and certificate
    to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: istio-system}}
      podSelector: {matchLabels: {app: istiod}}
    ports: [{protocol: TCP, port: 15012}]
  - to: [{network: dns}]
    ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
