# One pod behind a Service is denied. The Service still leads to the other.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: p, namespace: web}
spec:
  podSelector: {}
  egress:
  - action: Deny
    to: [{namespaceSelector: {matchLabels: {team: a}}}]
    ports: [{port: 8081}]
