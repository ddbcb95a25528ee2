# Denies all egress from the pods of the namespace unless another policy allows it. Bulkhead still allows
# DNS, unless allowDNS is false. Other engines and `bulkhead policy test` do not, so apply allow-dns.yaml with it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny-egress, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Egress]
