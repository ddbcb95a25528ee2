# Evaluated last, for pods that no namespace policy isolates. It allows monitoring and denies staging.
# Teams can override it with their own NetworkPolicies.
apiVersion: policy.networking.k8s.io/v1alpha2
kind: ClusterNetworkPolicy
metadata: {name: baseline}
spec:
  tier: Baseline
  priority: 100
  subject:
    namespaces: {}
  ingress:
  - name: monitoring
    action: Accept
    from:
    - namespaces: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  - name: deny-staging
    action: Deny
    from:
    - namespaces: {matchLabels: {purpose: staging}}
