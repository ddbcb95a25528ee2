package explain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPairs bounds the connections that are compared for one question.
const maxPairs = 4096

// StandIn picks the connection by which a question between services is answered, of one for each pair of their workloads:
// one that is denied, if any is, so that what is said to be allowed is so for all. The note says for whom it stands. A
// workload's connections with itself, and servers that do not listen on the port, are left out where there are others.
// There is at least one client and one server. An error is one of connect, which makes a pair's connection, and made none.
func StandIn(clients, servers int, connect func(client, server int) (policy.Connection, error), judge func(policy.Connection) policy.Verdict) (policy.Connection, string, error) {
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
	at, worst, denied := 0, policy.Allow, 0
	for i, c := range all {
		is := judge(c)
		if is < worst {
			at, worst = i, is
		}
		if is != policy.Allow {
			denied++
		}
	}
	pair, compared := NameOf(all[at].Client)+" → "+NameOf(all[at].Server), fmt.Sprintf("%d pairs of workloads", len(all))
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

// pairs gives all pairs of so many clients and servers, or, where there are too many, some with each of them.
func pairs(clients, servers int) func(yield func(client, server int) bool) {
	return func(yield func(int, int) bool) {
		a, b := clients, servers
		for b > 0 {
			a, b = b, a%b
		}
		round := clients / a * servers // so many steps, each to the next client and the next server, lead back to the first pair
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

// NameOf is how a connection's end is called in a sentence.
func NameOf(p identity.Peer) string {
	switch {
	case p.Workload != nil:
		return p.Workload.Namespace + "/" + p.Workload.Name
	case p.Kind == identity.World && p.Addr.IsValid():
		return p.Addr.String()
	}
	return p.String()
}
