package flow

import "github.com/bulkhead-firewall/bulkhead/identity"

// Nomad draws the ports of each allocation from this range (the defaults of min_dynamic_port and max_dynamic_port).
const (
	nomadFirst = 20000
	nomadLast  = 32000
)

var portPerAllocation = inferred("nomad-port",
	"Nomad picks a new port for each allocation; map it to a fixed one with `to`, unless it is static.")

// scheduledPorts returns the edges to ports that Nomad chose dynamically. A task listens on such a port unless its job maps
// the port to a fixed one. A static port in the same range cannot be told from a dynamic one at first. It is recognized
// once the edge has been served by a second allocation.
func scheduledPorts(edges []*Edge, v *identity.View) (out []*Edge) {
	type group struct {
		service  identity.Service
		protocol identity.Protocol
	}
	inRange := func(port uint16) bool { return nomadFirst <= port && port <= nomadLast }
	scheduled := map[group]bool{}
	mappedTo := map[identity.Service]map[uint16]bool{}
	for _, w := range v.Workloads {
		if w.Labels["com.hashicorp.nomad.task_group_name"] == "" {
			continue
		}
		for _, p := range w.HostPorts {
			if p.Port == p.Target && inRange(p.Port) {
				scheduled[group{w.Service, p.Protocol}] = true
				continue
			}
			if mappedTo[w.Service] == nil {
				mappedTo[w.Service] = map[uint16]bool{}
			}
			mappedTo[w.Service][p.Target] = true
		}
	}
	for _, e := range edges {
		service := e.Server.Service
		chosen := scheduled[group{service, e.Protocol}] && inRange(e.Port) && !mappedTo[service][e.Port]
		if chosen && len(e.Servers.Items) <= 1 {
			out = append(out, e)
		}
	}
	return out
}
