# Allows Prometheus in the monitoring namespace to scrape every pod. Both selectors are in ONE list item,
# so both must match. As two items, matching either would be enough.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: allow-prometheus, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Ingress]
  ingress:
  - from:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
      podSelector: {matchLabels: {app: prometheus}}
    ports:
    - {protocol: TCP, port: metrics}
