package query

import (
	"slices"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
)

// CheckDenials withdraws the advice to deny from alerts if that command would be refused, and returns the same list.
// It queries no other node, so of a client that runs elsewhere it knows the recorded calls, but not the DNS responses.
func (q *Service) CheckDenials(list []alert.Alert) []alert.Alert {
	r := &api.PatchRequest{Deny: true}
	var known []flow.Edge
	builder := sync.OnceValue(func() *patch.Builder { // most notifications and lists need none
		source := q.patchSource()
		if slices.ContainsFunc(list, callsOutside) { // combining the edges is costly, and only names need them
			known = q.Observer.AllEdges().Edges()
		}
		source.Edges, source.Resolutions = known, q.Dataplane.Resolutions
		b, _ := patch.New(source, r) // an empty request is valid
		return b
	})

	isRefused := func(a *alert.Alert) bool {
		trial := builder().Fork()
		for _, edge := range alerting.EdgesOf(a) {
			for _, e := range alerting.WithAddresses(known, a, edge) {
				q.patchEdge(trial, r, a, e, trial.Decide)
			}
		}
		return len(trial.Patch.Obstacles) > 0
	}
	for i := range list {
		list[i].WithdrawDenials(isRefused)
	}
	return list
}

// callsOutside reports whether an alert has a call whose server is not a service.
func callsOutside(a alert.Alert) bool {
	return slices.ContainsFunc(alerting.EdgesOf(&a), func(e alert.Edge) bool { return !strings.Contains(e.Server, "/") })
}
