# Denies all ingress to the pods of the namespace unless another policy allows it. The empty podSelector
# selects every pod.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny-ingress, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Ingress]
