apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: api-database, namespace: shop}
spec:
  podSelector: {matchLabels: {app: api}}
  policyTypes: [Egress]   # without this line, ingress would be isolated too
  egress:
  - to:
    - dnsName: orders.db.example.com
    ports:
    - {protocol: TCP, port: 5432}
  - to:
    - network: dns        # the pod's own resolvers
    ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
