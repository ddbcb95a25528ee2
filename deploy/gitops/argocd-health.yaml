# Health checks for Argo CD. An invalid policy makes its Application Degraded. Later waves of a sync wait until the
# nodes have a valid one. A node that does not answer holds up no sync.
#   kubectl -n argocd patch configmap argocd-cm --patch-file argocd-health.yaml
data:
  resource.customizations.health.bulkhead.dev_Policy: &check |
    local health = {status = "Progressing", message = "waiting for the nodes"}
    for _, c in ipairs((obj.status or {}).conditions or {}) do
      if c.reason == "Removed" then
        return {status = "Degraded", message = c.message}
      end
      if c.observedGeneration == obj.metadata.generation then
        if c.type == "Accepted" and c.status == "False" then
          return {status = "Degraded", message = c.message}
        end
        if c.type == "Active" then
          health = {status = c.status == "False" and "Progressing" or "Healthy", message = c.message}
        end
      end
    end
    return health
  resource.customizations.health.bulkhead.dev_GlobalPolicy: *check
  resource.customizations.health.bulkhead.dev_AddressGroup: *check
