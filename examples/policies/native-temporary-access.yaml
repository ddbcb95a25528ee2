# Grants access that expires automatically. `bulkhead policy lint` reports it two weeks in advance.
apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db-migration, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
  ingress:
  - name: migration
    expires: 2099-12-31
    reason: the move to the new cluster
    from:
    - ipBlock: {cidr: 203.0.113.17/32}
    ports:
    - {protocol: TCP, port: 5432}
