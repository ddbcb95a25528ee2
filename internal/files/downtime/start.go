package downtime

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// start is what a request tells about its container.
type start struct {
	naming.Container
	id        string
	namespace string // empty if the runtime has none
	complete  bool   // the daemon would know no more, as with Docker's wrapper and Nomad
}

func startOf(req api.CNIRequest) start {
	s := start{id: req.ContainerID, namespace: req.Args["K8S_POD_NAMESPACE"], complete: true}

	if name, labels := naming.Allocation(req.Args); name != "" {
		s.Name, s.Labels, s.namespace = name, labels, req.Args["NOMAD_NAMESPACE"]
	} else if c, ok := naming.DockerContainer(req.RuntimeConfig); ok {
		s.Container = c
	} else {
		s.Labels, s.complete = req.Labels, false
	}
	s.Name = cmp.Or(req.Args["K8S_POD_NAME"], s.Name)
	return s
}
