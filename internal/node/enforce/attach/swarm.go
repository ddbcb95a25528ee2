package attach

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// warnSwarmVIPs reports the local Swarm services whose clients all arrive with the address of Docker's load balancer.
func (h *Handler) warnSwarmVIPs(ctx context.Context) {
	local := map[string]bool{}
	for _, w := range h.dataplane.Workloads() {
		if name := w.Record().RuntimeLabels["com.docker.swarm.service.name"]; name != "" {
			local[name] = true
		}
	}
	text := ""
	if len(local) > 0 {
		names, err := h.runtimes.SwarmVIPServices(ctx)
		if err != nil {
			return // findUnprotected reports an unresponsive engine
		}
		names = slices.DeleteFunc(names, func(name string) bool { return !local[name] })
		if len(names) > 0 {
			text = fmt.Sprintf("ingress rules cannot distinguish the clients of Swarm services with a virtual IP: %s; "+
				"give them endpoint_mode: dnsrr", strings.Join(names[:min(len(names), desired.MaxReported)], ", "))
		}
	}
	h.health.Warn("swarm", text)
}
