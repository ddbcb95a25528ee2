# Allows all ingress to web, which exempts it from a default deny. `bulkhead policy lint` reports this
# intentionally broad rule (too-wide).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web-allow-all, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  policyTypes: [Ingress]
  ingress:
  - {}
