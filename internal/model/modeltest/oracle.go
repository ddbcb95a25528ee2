package modeltest

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Probe is a TCP connection at one of its ends.
type Probe struct {
	Subject   string
	Direction policy.Direction
	Peer      string
	Port      uint16
}

// future is the cluster after all services and newcomers have started.
var future = sync.OnceValue(func() *identity.View {
	ix := identity.NewIndex("")
	for _, s := range slices.Concat(Services, Newcomers) {
		ix.Upsert(Workload(s))
	}
	return ix.View()
})

// Verdicts asks the evaluator about every end, peer and port, after all services and newcomers have started.
func Verdicts(set *policy.Set) map[Probe]bool {
	view := future()
	out := map[Probe]bool{}
	for _, w := range view.Workloads {
		for _, name := range slices.Concat(Services, Newcomers, Outsiders) {
			if name == w.ID {
				continue
			}
			subject := view.Peer(w.Addrs[0])
			peer, names := peerNamed(view, name)

			for _, port := range Ports {
				c := policy.Connection{Client: subject, Server: peer, Protocol: identity.TCP, Port: port, Names: names}
				out[Probe{w.ID, policy.Egress, name, port}] = set.EvaluateSide(view, c, policy.Egress).Verdict == policy.Allow
				if names == nil {
					c.Client, c.Server = peer, subject
					out[Probe{w.ID, policy.Ingress, name, port}] = set.EvaluateSide(view, c, policy.Ingress).Verdict == policy.Allow
				}
			}
		}
	}
	return out
}

func peerNamed(view *identity.View, name string) (_ identity.Peer, dnsNames []string) {
	if w := view.Workload(name); w != nil {
		return view.Peer(w.Addrs[0]), nil
	}
	if a, err := netip.ParseAddr(name); err == nil {
		return view.Peer(a), nil
	}
	return view.Peer(netip.MustParseAddr(Outsiders[0])), []string{name}
}

// Names returns the names by which an effect may refer to an end, from the narrowest to the widest.
func Names(end string) []string {
	if namespace, name, isPod := strings.Cut(end, "/"); isPod {
		return []string{end, "future pods with app=" + name + " in " + namespace, "every pod of " + namespace, "every pod"}
	}
	switch end {
	case "198.51.100.7":
		return []string{end, "198.51.100.0/28", "198.51.100.0/24", "world"}
	case "api.pay.example":
		return []string{end, "*.pay.example", "world"}
	}
	return []string{end, "world"}
}
