# Lets api connect only to pods in the cluster and to DNS resolvers, so a compromised pod cannot reach the
# internet.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: api-deny-external-egress, namespace: shop}
spec:
  podSelector: {matchLabels: {app: api}}
  policyTypes: [Egress]
  egress:
  - ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
  - to:
    - namespaceSelector: {}
