# A Service is reachable if any of its pods is allowed. api-2 is denied because it listens on another port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: p, namespace: web}
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
  - to: [{namespaceSelector: {matchLabels: {team: a}}}]
    ports: [{port: 8080}]
