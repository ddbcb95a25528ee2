package observe

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	// lastRunLag is how far [identity.Remembered.Last] can lag behind the start of a service's last run.
	lastRunLag = time.Hour
	// endedPodsFor is how long ended pods are looked up in the index. The history has them only once their node is missed.
	endedPodsFor = time.Hour
)

// ServicesOn returns the services that may have run on each of some nodes since it stopped answering. It omits a node on
// which that can be any service. Only the Kubernetes API tells what starts on a silent node, and only the history keeps
// that after the pods are deleted.
//
// It does not use the edges, because their publishers need not be all the nodes that saw them.
func (ob *Observer) ServicesOn(nodes []string) map[string]map[identity.Service]bool {
	view := ob.index.View()
	if len(nodes) == 0 || view.Partial || !ob.hooks.KnowsPods() {
		return nil
	}

	out := map[string]map[identity.Service]bool{}
	stopped := view.Past(ob.now())
	ended, _ := ob.index.FormerOwners(ob.now().Add(-endedPodsFor))
	for _, node := range nodes {
		_, listed := view.Nodes[node]
		recorded, answered, complete := ob.hooks.LastServices(node)
		if !listed || !complete {
			continue
		}
		services := map[identity.Service]bool{}
		for _, s := range slices.Concat(recorded, ob.hooks.Announced(node)) {
			services[s] = true
		}
		for i := range ended {
			if w := &ended[i].Workload; w.Node == node && ended[i].Until.After(answered) {
				services[w.Service] = true
			}
		}
		for _, w := range stopped { // a run that ends before its address is reported leaves no record of its node
			if r := view.Remembered(w.Service); r != nil && r.Last.Add(lastRunLag).After(answered) {
				services[w.Service] = true
			}
		}
		out[node] = services
	}

	for _, w := range view.Workloads { // including pods that have completed, or whose start is not reported yet
		if services := out[w.Node]; services != nil && !w.HostNetwork {
			services[w.Service] = true
		}
	}
	return out
}

// GapsIn returns the reasons why calls of a namespace may be missing, or of any if that is empty.
func (ev *Evidence) GapsIn(namespace string) []string {
	isInside := func(s identity.Service) bool { return namespace == "" || s.Namespace == namespace }
	return slices.Concat(ev.Gaps, ev.Absences.GapsOf(isInside))
}
