# Bulkhead, and an application with its policies, for Flux 2.6 or newer. Set REGISTRY, VERSION and your Git repository.
apiVersion: v1
kind: Namespace
metadata:
  name: bulkhead-system
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata: {name: bulkhead, namespace: bulkhead-system}
spec:
  interval: 1h
  url: oci://REGISTRY/charts/bulkhead
  ref: {tag: VERSION}
  layerSelector: {mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip, operation: copy}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: bulkhead, namespace: bulkhead-system}
spec:
  interval: 1h
  timeout: 30m # the daemons are replaced in turns, which can exceed the default of five minutes
  chartRef: {kind: OCIRepository, name: bulkhead}
  values:
    image: {repository: REGISTRY/bulkhead}
    config: {defaultMode: alert}
---
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: shop, namespace: flux-system}
spec:
  interval: 1m
  url: https://git.example.com/shop.git
  ref: {branch: main}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: shop-policies, namespace: flux-system}
spec:
  interval: 10m
  retryInterval: 1m
  sourceRef: {kind: GitRepository, name: shop}
  path: ./policies
  prune: true
  wait: true
  # Ready once the nodes have each policy. A node that does not answer can delay that, but does not prevent it.
  # Repeat the entry for GlobalPolicy and AddressGroup if the folder has them.
  healthCheckExprs:
  - apiVersion: bulkhead.dev/v1alpha1
    kind: Policy
    inProgress: status.observedGeneration != metadata.generation
    failed: status.conditions.exists(c, c.reason == 'Removed' || c.type == 'Accepted' && c.status == 'False')
    current: status.conditions.exists(c, c.type == 'Active' && c.status != 'False')
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: shop, namespace: flux-system}
spec:
  interval: 10m
  sourceRef: {kind: GitRepository, name: shop}
  path: ./manifests
  targetNamespace: shop
  prune: true
  dependsOn: [{name: shop-policies}] # within one Kustomization, Flux applies workloads before policies
