package flow

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// Linux picks a port from this range for a listener that binds to port 0 (the default of
	// net.ipv4.ip_local_port_range).
	ephemeralFirst = 32768
	ephemeralLast  = 60999
	// firstUnprivileged is the lowest port that an inferred range may include.
	firstUnprivileged = 1024
)

// portRange is an inclusive range of ports. The zero value means no range.
type portRange struct {
	protocol    identity.Protocol
	first, last uint16
}

// dynamicPort is the range that replaces an edge's port, with the reason.
type dynamicPort struct {
	portRange
	reason reason
}

var (
	portPerTransfer = inferred("port-pool", "the port changes with each transfer; compare this range with the server's configuration.")
	portPerStart    = inferred("ephemeral-port", "the server picks a new port at each start; declare the port if it is fixed.")
)

// findDynamicPorts finds the edges whose port changes between transfers or restarts, and those for
// which that is not known yet.
func (s *suggester) findDynamicPorts(edges []*Edge) {
	var unsettled []*Edge
	s.dynamic, unsettled = classifyPorts(edges, s.view, s.declared)
	for _, e := range scheduledPorts(edges, s.view) {
		s.dynamic[e] = dynamicPort{portRange{e.Protocol, nomadFirst, nomadLast}, portPerAllocation}
	}
	if s.ObservedOnly {
		clear(s.dynamic)
	} else {
		for svc := range s.in {
			s.findRanges(svc, policy.Ingress)
		}
		for svc := range s.out {
			s.findRanges(svc, policy.Egress)
		}
	}
	for _, e := range unsettled {
		if s.isSelected(e.Client) || s.isSelected(e.Server) {
			s.unsettled = append(s.unsettled, s.displayEdge(e.Key))
		}
	}
}

// UnsettledPorts returns the allowed edges whose port may change when their server restarts,
// sorted. Such a port is ephemeral, is not declared, and has been seen in only one run of the
// server, so the kernel may have chosen it.
func UnsettledPorts(edges []Edge, v *identity.View) []*Edge {
	var allowed []*Edge
	for i := range edges {
		if edges[i].Allowed() {
			allowed = append(allowed, &edges[i])
		}
	}
	_, unsettled := classifyPorts(allowed, v, declaredPorts(v))
	slices.SortFunc(unsettled, func(a, b *Edge) int { return a.Key.Compare(b.Key) })
	return unsettled
}

// classifyPorts finds servers that open a port per transfer, as in passive FTP and RTP, or let the
// kernel choose one at each start, as Erlang nodes and Java RMI do. Declared ports are assumed to
// be fixed.
func classifyPorts(
	edges []*Edge, v *identity.View, declared map[identity.Service]map[ports]bool,
) (dynamic map[*Edge]dynamicPort, unsettled []*Edge) {
	dynamic = map[*Edge]dynamicPort{}
	undeclared := slices.DeleteFunc(slices.Clone(edges), func(e *Edge) bool { return declared[e.Server.Service][portOf(e)] })
	fixed := repeatedPorts(undeclared, v)
	for _, list := range dynamicByPair(undeclared) {
		pools := poolsOf(list)
		var ephemeral []*Edge
		for _, e := range list {
			if i := slices.IndexFunc(pools, func(p Pool) bool { return p.Contains(e.Key) }); i >= 0 {
				dynamic[e] = dynamicPort{portRange{e.Protocol, pools[i].First, pools[i].Last}, portPerTransfer}
				continue
			}
			oneRun := len(e.Servers.Items) == 1 && !fixed[target{e.Server, e.Protocol, e.Port}]
			if e.Client.Kind == identity.Pod && isEphemeral(e.Port) && oneRun {
				ephemeral = append(ephemeral, e)
			}
		}
		if !portChanged(ephemeral) {
			unsettled = append(unsettled, ephemeral...)
			continue
		}
		for _, e := range ephemeral {
			dynamic[e] = dynamicPort{portRange{e.Protocol, ephemeralFirst, ephemeralLast}, portPerStart}
		}
	}
	return dynamic, unsettled
}

func isEphemeral(port uint16) bool { return ephemeralFirst <= port && port <= ephemeralLast }

// repeatedPorts returns the ephemeral ports that were used in more than one run of their server.
func repeatedPorts(edges []*Edge, v *identity.View) map[target]bool {
	out := map[target]bool{}
	first := map[target]Member{}
	for _, e := range edges {
		t := target{e.Server, e.Protocol, e.Port}
		if !isEphemeral(e.Port) {
			continue
		}
		for _, server := range e.Servers.Items {
			if _, seen := first[t]; !seen {
				first[t] = server.What
			}
			w := v.Find(server.What.Namespace, server.What.Name) // a member of a StatefulSet keeps its name
			out[t] = out[t] || restartedDuring(w, e) || first[t] != server.What
		}
	}
	return out
}

// restartedDuring reports whether a workload, which may be nil, started between the first and the last use of an edge.
func restartedDuring(w *identity.Workload, e *Edge) bool {
	if w == nil || w.Adopted {
		return false
	}
	return w.Since.After(e.First.Add(time.Second)) && e.Last.After(w.Since)
}

// portChanged reports whether the edges of one client show that the server changed its port: they
// went to different workloads, or one began after another had ended.
func portChanged(edges []*Edge) bool {
	if len(edges) == 0 {
		return false
	}
	oldest := slices.MinFunc(edges, func(a, b *Edge) int { return a.Last.Compare(b.Last) })
	return slices.ContainsFunc(edges, func(e *Edge) bool {
		return e.First.Sub(oldest.Last) > useInterval || e.Servers.Items[0].What != oldest.Servers.Items[0].What
	})
}
