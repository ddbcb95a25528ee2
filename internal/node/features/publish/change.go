package publish

import (
	"crypto/sha256"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
)

const (
	// refreshAfter is the shortest interval at which an object is written only for counters, times and pod addresses.
	refreshAfter = 10 * time.Minute
	// refreshDeniedAfter replaces it while connections are being denied.
	refreshDeniedAfter = time.Minute
)

// version identifies the content of an object.
type version struct {
	shape   [sha256.Size]byte // of everything that policies, previews and reviews depend on
	content [sha256.Size]byte
	denials uint64
	at      time.Time // of the write
}

// versionOf returns the version of a graph that is written at the given time. content is the digest of g. The field Updated
// of g must be zero, so that it does not affect the hash.
func versionOf(g *servicegraph.Graph, content digest, at time.Time) version {
	v := version{content: content.sum, at: at}
	shape := sha256.New()
	fmt.Fprintln(shape, g.Mode, g.Omitted > 0, g.Heartbeat, g.LookedUp)
	for i := range g.Edges {
		e := &g.Edges[i]
		o := &g.Edges[i].Observed
		v.denials += o.Denied() + o.WouldDeny()
		fmt.Fprintln(shape, o.ID(), e.Declared, e.Verdict, e.Egress, e.Ingress, o.Allowed(), o.Held != "", o.Decision.At.Unix(),
			magnitude(o.Passed()), magnitude(o.Denied()), o.WouldDeny() > 0, len(o.VIPs.Items), o.NameList(), len(o.Addrs.Items),
			len(o.MergedNames()), e.Permanent, e.Routes, o.Waiver)
	}
	for _, a := range g.Alerts {
		fmt.Fprintln(shape, a.ID, a.Kind, a.First.Unix(), a.Title)
	}
	for _, s := range g.Services {
		var workloads []string
		for _, w := range s.Workloads {
			workloads = append(workloads, fmt.Sprint(w.Labels, w.ServiceAccount, w.Ports, w.Resolvers, w.HostNetwork, w.Unobserved,
				w.ProbePorts, w.HostAliases))
		}
		slices.Sort(workloads)
		s.Replicas = 0
		s.Workloads = nil
		hashJSON(shape, &s)
		fmt.Fprintln(shape, slices.Compact(workloads))
	}
	hashJSON(shape, []any{g.Fronts, g.Networks, g.Settings})
	shape.Sum(v.shape[:0])
	return v
}

// magnitude changes when a count becomes positive, and then whenever it has grown 16-fold.
func magnitude(n uint64) int { return (bits.Len64(n) + 3) / 4 }

// needsRefresh reports whether an object of the same shape is worth writing.
func (v version) needsRefresh(next version) bool {
	if next.content == v.content {
		return false
	}
	minAge := refreshAfter
	if next.denials != v.denials {
		minAge = refreshDeniedAfter
	}
	age := next.at.Sub(v.at)
	return age >= minAge || age < 0
}
