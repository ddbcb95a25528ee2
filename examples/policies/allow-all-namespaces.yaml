# Allows every pod in the cluster, but no external client, to connect to web. The empty namespaceSelector
# selects every namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web-allow-all-namespaces, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Ingress]
  ingress:
  - from:
    - namespaceSelector: {}
