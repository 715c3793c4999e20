# Merge this into the ConfigMap argocd-cm, so that Argo CD knows when an EtcdInstance is healthy.
data:
  resource.customizations.health.cetcd.io_EtcdInstance: |
    local by_reason = {Running = "Healthy", Hibernated = "Suspended", Degraded = "Degraded", Refused = "Degraded",
      NotServed = "Degraded", InstanceUnknown = "Degraded"}
    for _, condition in ipairs((obj.status or {}).conditions or {}) do
      if condition.type == "Ready" and condition.observedGeneration == obj.metadata.generation then
        return {status = by_reason[condition.reason] or "Progressing", message = condition.message}
      end
    end
    return {status = "Progressing", message = "cetcd has not seen this change yet"}
