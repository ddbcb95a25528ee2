package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPairs limits the connections that are compared for one query.
const maxPairs = 4096

// StandIn picks one connection to represent all pairs of workloads of two services. It prefers a
// denied one, so that an allowed result is true of all pairs. It also returns a note that says
// which pairs the connection represents. Connections of a workload with itself, and servers that do
// not listen on the port, are used only if there are no others.
//
// There must be at least one client and one server. connect builds the connection of a pair. If it
// fails for all pairs, StandIn returns its first error.
func StandIn(clients, servers int, connect func(client, server int) (policy.Connection, error), evaluate func(policy.Connection) policy.Verdict) (policy.Connection, string, error) {
	var all []policy.Connection
	var failed error
	for client, server := range pairs(clients, servers) {
		c, err := connect(client, server)
		if failed = cmp.Or(failed, err); err == nil {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return policy.Connection{}, "", failed
	}
	for _, other := range []func(policy.Connection) bool{
		func(c policy.Connection) bool {
			return c.Server.Workload == nil || c.Server.Workload != c.Client.Workload
		},
		listens,
	} {
		if slices.ContainsFunc(all, other) {
			all = slices.DeleteFunc(all, func(c policy.Connection) bool { return !other(c) })
		}
	}
	at := 0
	worst := policy.Allow
	denied := 0
	for i, c := range all {
		is := evaluate(c)
		if is < worst {
			at = i
			worst = is
		}
		if is != policy.Allow {
			denied++
		}
	}
	pair := NameOf(all[at].Client) + " → " + NameOf(all[at].Server)
	compared := fmt.Sprintf("%d pairs of workloads", len(all))
	if clients*servers > maxPairs {
		compared += " that were compared"
	}
	switch {
	case len(all) == 1:
		return all[at], "", nil
	case denied > 0 && denied < len(all):
		return all[at], fmt.Sprintf("%d of %s are denied; this is %s", denied, compared, pair), nil
	}
	return all[at], fmt.Sprintf("%s represents %s with the same verdict", pair, compared), nil
}

// pairs yields all pairs of client and server indexes. If there are too many, it yields a sample
// that includes every client and every server.
func pairs(clients, servers int) func(yield func(client, server int) bool) {
	return func(yield func(int, int) bool) {
		a := clients
		b := servers
		for b > 0 {
			a, b = b, a%b
		}
		round := clients / a * servers // after this many steps both indexes are back at the first pair
		for i := range min(clients*servers, maxPairs) {
			if !yield(i%clients, (i+i/round)%servers) {
				return
			}
		}
	}
}

func listens(c policy.Connection) bool {
	return c.Server.Workload != nil && slices.ContainsFunc(c.Server.Workload.Ports, func(p identity.ContainerPort) bool {
		return p.Port == c.Port && (p.Protocol == c.Protocol || p.Protocol == identity.AnyProtocol && c.Protocol == identity.TCP)
	})
}

// NameOf returns the name of a connection's end for use in a sentence.
func NameOf(p identity.Peer) string {
	switch {
	case p.Workload != nil:
		return p.Workload.Namespace + "/" + p.Workload.Name
	case p.Kind == identity.World && p.Addr.IsValid():
		return p.Addr.String()
	}
	return p.String()
}
