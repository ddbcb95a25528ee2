# A shadow policy blocks nothing. It counts and reports the connections that it would deny, until `bulkhead
# policy promote` activates it.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: api-only-web, namespace: shop}
spec:
  mode: shadow
  podSelector: {matchLabels: {app: api}}
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector: {matchLabels: {app: web}}
    ports:
    - {protocol: TCP, port: http}
