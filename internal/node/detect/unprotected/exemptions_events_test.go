package unprotected_test

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

const dbExemption = "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress], ingress: [{}]"

// event is one step of a history, as a daemon sees it.
type event struct {
	name   string
	happen func()
	next   []event // the events that may happen once it has, in any order
}

// rewriting returns the events with which the exemption of shop/db is deleted and created again.
func (r *rig) rewriting() event {
	var finish func()
	write := func(spec string) func() {
		return func() { finish = r.beginMirror(func(p *desired.Plan) { r.planObject(p, "shop/db", spec) }) }
	}
	queued := func(next ...event) []event { return []event{{"the change is queued", func() { finish() }, next}} }
	return event{"the rule is deleted", write(""), queued(event{"the rule returns", write(dbExemption), queued()})}
}

// podEnding returns the events with which the pod of shop/db is deleted. Its node may report the end after the API server.
func (r *rig) podEnding() event {
	return event{"the old pod terminates", func() { r.leaving = "shop/db" }, []event{
		{"it ends", func() { r.end("shop/db") }, nil},
		{"its object is gone", func() { r.leaving = ""; r.pending("other", "app") }, nil},
	}}
}

func (r *rig) podStarting() event {
	attached := func(x *identity.Workload) {
		x.Local, x.Source, x.Addrs = true, identity.SourceCNI, []netip.Addr{netip.MustParseAddr("10.1.0.1")}
	}
	return event{"a new pod starts", func() { r.withoutAddress(attached) }, nil}
}

// interleave lets some events and their successors happen in a random order, between checks and in the middle of them.
func (r *rig) interleave(random *rand.Rand, due ...event) {
	step := func() {
		i := random.IntN(len(due))
		e := due[i]
		due = append(slices.Delete(due, i, i+1), e.next...)
		r.t.Log(e.name)
		r.now = r.now.Add(500 * time.Millisecond)
		e.happen()
	}
	r.meanwhile = func() {
		if len(due) > 0 && random.IntN(6) == 0 {
			step()
		}
	}
	for len(due) > 0 {
		if step(); random.IntN(3) != 0 {
			r.t.Log("a check begins")
			r.watcher.Check(r.t.Context())
			r.t.Log("the check ends")
		}
	}
}
