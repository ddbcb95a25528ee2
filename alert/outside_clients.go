package alert

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// maxOutsideClients limits the addresses that one edge records.
const maxOutsideClients = 32

// clientPrefix begins a subject that selects a client: an outside address, or one service of an incident.
const clientPrefix = "from:"

func clientSubject(a netip.Addr) string { return clientPrefix + a.String() }

// addClients adds outside clients to the edge.
func (e *Edge) addClients(clients []netip.Addr) {
	list := e.Clients.List()
	for _, a := range clients {
		if !slices.Contains(list, a) && len(list) < maxOutsideClients {
			list = append(list, a)
		}
	}
	e.Clients = addressesOf(list...)
}

// deniedClients returns the outside clients that are still denied, or all of them if none is.
func (e Edge) deniedClients() []netip.Addr {
	admitted := e.admitted.List()
	denied := slices.DeleteFunc(e.Clients.List(), func(a netip.Addr) bool { return slices.Contains(admitted, a) })
	if len(denied) == 0 {
		return e.Clients.List()
	}
	return denied
}

// from returns a copy of the edge that has the given address as its only outside client.
func (e Edge) from(client netip.Addr) Edge {
	e.Clients = addressesOf(client)
	return e
}

// byClient returns a copy of the edge for each of its outside clients that the subjects name. If no subject is a client,
// it returns a single copy, which keeps only the edge's first outside client.
func (e Edge) byClient(subjects []string) (out []Edge) {
	if !slices.ContainsFunc(subjects, isClientSubject) {
		e.Clients = e.Clients.first(1)
		return []Edge{e}
	}
	for _, a := range e.Clients.List() {
		if slices.Contains(subjects, clientSubject(a)) {
			out = append(out, e.from(a))
		}
	}
	return out
}

// isClientSubject reports whether a subject selects an outside client.
func isClientSubject(s string) bool {
	client, found := strings.CutPrefix(s, clientPrefix)
	_, err := netip.ParseAddr(client)
	return found && err == nil
}

func isServiceSubject(s string) bool {
	return strings.HasPrefix(s, clientPrefix) && !isClientSubject(s)
}

// outsideClients names or counts the outside clients of edges.
func outsideClients(edges []Edge) string {
	var names []string
	mayHaveMore := false
	for _, e := range edges {
		mayHaveMore = mayHaveMore || len(e.Clients.List()) >= maxOutsideClients
		for _, a := range e.deniedClients() {
			if !slices.Contains(names, a.String()) {
				names = append(names, a.String())
			}
		}
	}
	switch {
	case len(names) == 0: // recorded by an earlier version
		return "outside hosts"
	case len(names) == 1:
		return names[0]
	case mayHaveMore:
		return fmt.Sprintf("%d or more outside hosts (%s)", len(names), count.List(names, maxNamed))
	}
	return fmt.Sprintf("%d outside hosts (%s)", len(names), count.List(names, maxNamed))
}
