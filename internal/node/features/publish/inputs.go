package publish

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// inputs identifies everything that the graphs are computed from. Computing them takes several kilobytes for each
// edge, so a round does it only if its inputs differ from those of the last comparison, or a write is due.
type inputs struct {
	state    *desired.Snapshot // with the view
	edges    string
	others   [sha256.Size]byte // of the alerts, the lookups, the namespaces and the nodes that observe
	surveyed time.Time
	loaded   time.Time
}

func (p *Publisher) inputs() inputs {
	in := inputs{edges: p.Observer.EdgesVersion(), state: p.Desired.Snapshot(), surveyed: p.surveyed, loaded: p.loaded}
	others := sha256.New()
	fmt.Fprintln(others, p.Kubernetes.Namespaces(), p.Cluster.Observers(), p.lookedUp)
	for _, a := range p.Pipeline.List.List() {
		fmt.Fprintln(others, a.ID, a.Kind, a.Severity, a.Title, a.Count, a.First.UnixNano(), a.Last.UnixNano())
	}
	others.Sum(in.others[:0])
	return in
}

// comparison describes the last comparison of the graphs with their objects.
type comparison struct {
	inputs   inputs
	at       time.Time
	interval time.Duration // until the next round
	finished bool          // it left no change unwritten
	deferred bool          // an object is out of date, but was too young for a refresh
}

// holds reports whether another comparison would find nothing to write.
func (c *comparison) holds(in inputs, now time.Time) bool {
	age := now.Sub(c.at)
	return c.finished && c.inputs == in && age >= 0 && (!c.deferred || age < refreshDeniedAfter)
}
