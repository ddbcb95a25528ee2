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

// clientPrefix begins a subject that selects an outside client.
const clientPrefix = "from:"

func clientSubject(a netip.Addr) string { return clientPrefix + a.String() }

// addClients adds outside clients to the edge. It does not modify the list that the edge had, which copies share.
func (e *Edge) addClients(clients []netip.Addr) {
	for _, a := range clients {
		if !slices.Contains(e.Clients, a) && len(e.Clients) < maxOutsideClients {
			e.Clients = append(slices.Clip(e.Clients), a)
		}
	}
}

// deniedClients returns the outside clients that are still denied, or all of them if none is.
func (e Edge) deniedClients() []netip.Addr {
	denied := slices.DeleteFunc(slices.Clone(e.Clients), func(a netip.Addr) bool { return slices.Contains(e.admitted, a) })
	if len(denied) == 0 {
		return e.Clients
	}
	return denied
}

// from returns the edge of one of its outside clients.
func (e Edge) from(client netip.Addr) Edge {
	e.Clients = []netip.Addr{client}
	return e
}

// byClient returns an edge for each outside client that the subjects name. If they name none, it returns one for the first.
func (e Edge) byClient(subjects []string) (out []Edge) {
	if !slices.ContainsFunc(subjects, isClientSubject) {
		e.Clients = e.Clients[:min(1, len(e.Clients))]
		return []Edge{e}
	}
	for _, a := range e.Clients {
		if slices.Contains(subjects, clientSubject(a)) {
			out = append(out, e.from(a))
		}
	}
	return out
}

func isClientSubject(s string) bool { return strings.HasPrefix(s, clientPrefix) }

// outsideClients names or counts the outside clients of edges.
func outsideClients(edges []Edge) string {
	var names []string
	full := false
	for _, e := range edges {
		full = full || len(e.Clients) >= maxOutsideClients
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
	case full:
		return fmt.Sprintf("%d or more outside hosts (%s)", len(names), count.List(names, maxNamed))
	}
	return fmt.Sprintf("%d outside hosts (%s)", len(names), count.List(names, maxNamed))
}
