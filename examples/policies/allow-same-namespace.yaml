# Allows traffic between the pods of the namespace and denies other namespaces. A podSelector without a
# namespaceSelector matches only the policy's own namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-other-namespaces, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector: {}
