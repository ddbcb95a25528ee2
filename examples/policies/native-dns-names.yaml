# Allows web to connect to its payment provider by DNS name and to query its own resolvers. NetworkPolicy
# can express neither.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: web-payments, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Egress]
  egress:
  - to:
    - dnsName: api.payments.example
    - dnsName: "*.cdn.payments.example"
    ports:
    - {protocol: TCP, port: 443}
  - to:
    - network: dns
    ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
