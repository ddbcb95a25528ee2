package query

import (
	"cmp"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
)

// CheckDenials withdraws the advice to deny or to quarantine from alerts if that command would be refused, and returns the same list.
// It queries no other node, so of a client that runs elsewhere it knows the recorded calls, but not the DNS responses.
func (q *Service) CheckDenials(list []alert.Alert) []alert.Alert {
	r := &api.PatchRequest{Deny: true}
	var known []flow.Edge
	builder := sync.OnceValue(func() *patch.Builder { // most notifications and lists need none
		source := q.patchSource()
		known = q.callsToNames(list)
		source.Edges, source.Resolutions = known, q.Dataplane.Resolutions
		b, _ := patch.New(source, r) // an empty request is valid
		return b
	})

	isRefused := func(a *alert.Alert) bool {
		fork := builder().Fork()
		for _, edge := range alerting.EdgesOf(a) {
			for _, e := range alerting.WithAddresses(known, a, edge) {
				q.patchEdge(fork, r, a, e, fork.Decide)
			}
		}
		return len(fork.Patch.Obstacles) > 0
	}
	view := q.Index.View()
	hasEnded := func(a *alert.Alert) bool { return !view.Partial && len(runningClients(view, a)) == 0 }
	for i := range list {
		list[i].WithdrawDenials(isRefused)
		list[i].WithdrawQuarantine(hasEnded)
	}
	return list
}

// callsToNames returns the recorded calls to the DNS names in some alerts. No other edge can make the denial of an alert
// fail, and combining all of them is costly.
func (q *Service) callsToNames(list []alert.Alert) []flow.Edge {
	names := sets.New[string]()
	for i := range list {
		for _, e := range alerting.EdgesOf(&list[i]) {
			if e.Name != "" || alerting.IsHeldName(e) {
				names.Insert(cmp.Or(e.Name, e.Server))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return q.Observer.CallsToHosts(names.Has)
}
