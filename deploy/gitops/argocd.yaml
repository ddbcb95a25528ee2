# Bulkhead, and an application with its policies, for Argo CD. Set REGISTRY, VERSION and your Git repository, and
# add the health checks of argocd-health.yaml. If an older Argo CD refuses the field retry.refresh, remove it.
apiVersion: v1
kind: Secret # without it, Argo CD does not take the address for an OCI registry
metadata:
  name: bulkhead-charts
  namespace: argocd
  labels: {argocd.argoproj.io/secret-type: repository}
stringData: {name: bulkhead, type: helm, url: REGISTRY/charts, enableOCI: "true"} # add username and password if needed
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: bulkhead
  namespace: argocd
  finalizers: [resources-finalizer.argocd.argoproj.io] # deleting the Application removes Bulkhead from all nodes
spec:
  project: default
  source:
    repoURL: REGISTRY/charts
    chart: bulkhead
    targetRevision: VERSION
    helm:
      valuesObject:
        image: {repository: REGISTRY/bulkhead}
        distribution: "" # Argo CD cannot detect k3s, rke2, k0s, microk8s, gke or openshift
        config: {defaultMode: alert}
  destination: {server: https://kubernetes.default.svc, namespace: bulkhead-system}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true]
    managedNamespaceMetadata:
      labels: {pod-security.kubernetes.io/enforce: privileged}
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: shop, namespace: argocd}
spec:
  project: default
  sources:
  - {repoURL: https://git.example.com/shop.git, targetRevision: main, path: manifests}
  - {repoURL: https://git.example.com/shop.git, targetRevision: main, path: policies}
  destination: {server: https://kubernetes.default.svc, namespace: shop}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true, PruneLast=true]
    retry: {limit: 5, refresh: true} # otherwise the retries of an invalid policy delay the commit that fixes it
