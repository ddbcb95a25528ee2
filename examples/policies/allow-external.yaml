# Allows any client, including external ones, to connect to web on one port. You need this if a load
# balancer preserves the client's address.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web-allow-external, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Ingress]
  ingress:
  - from: []
    ports:
    - {protocol: TCP, port: 8080}
