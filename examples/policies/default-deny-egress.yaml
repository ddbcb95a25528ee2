# Denies all egress from the pods of the namespace unless another policy allows it. This also blocks DNS,
# so apply allow-dns.yaml with it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny-egress, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Egress]
