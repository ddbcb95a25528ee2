package protect

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxObserved is the number of observed rules above which those are details. A plan always lists the others.
const maxObserved = 120

// outside is the name of all addresses that belong to no service.
const outside = "outside"

// everyNode is the peer of a proposed rule for all nodes.
const everyNode = "every node"

var peerNames = map[string]string{"every outside address": outside, policy.NetworkWorld: outside}

// callTable returns the calls that some rules with display names allow, by client. It marks and explains those that were
// neither seen nor answered.
func (r *run) callTable(rules []api.ProposedRule) (table CallTable) {
	var observed, others []api.ProposedRule
	reasons := map[string][]string{} // the services that have each
	for _, x := range rules {
		switch x.Basis {
		case api.BasisClosed:
		case api.BasisObserved:
			observed = append(observed, x)
		default:
			others = append(others, x)
			if r.isUnseen(x) {
				reasons[x.Text] = ordered.Union(reasons[x.Text], []string{x.Service})
			}
		}
	}

	if len(observed) > maxObserved {
		table.Details = len(observed)
		table.Rows = append(callRows(r.callsOf(others), false), callRows(r.callsOf(observed), true)...)
	} else {
		table.Rows = callRows(r.callsOf(slices.Concat(observed, others)), false)
	}

	for _, text := range slices.Sorted(maps.Keys(reasons)) {
		i := slices.IndexFunc(table.Footnotes, func(f Footnote) bool { return slices.Equal(f.Services, reasons[text]) })
		if i < 0 {
			i = len(table.Footnotes)
			table.Footnotes = append(table.Footnotes, Footnote{Services: reasons[text]})
		}
		table.Footnotes[i].Reasons = append(table.Footnotes[i].Reasons, text)
	}
	slices.SortFunc(table.Footnotes, func(a, b Footnote) int { return slices.Compare(a.Services, b.Services) })
	return table
}

func (r *run) isUnseen(x api.ProposedRule) bool {
	return x.Basis != api.BasisObserved && x.Reason != "" && r.Opts.Answers[x.Question] == ""
}

// portsByEnds has the allowed ports by client and server.
type portsByEnds map[string]map[string][]AllowedPort

func (r *run) callsOf(rules []api.ProposedRule) portsByEnds {
	calls := portsByEnds{}
	for _, x := range rules {
		client, server := cmp.Or(peerNames[x.Peer], x.Peer), x.Service
		if x.Direction == policy.Egress.String() {
			client, server = server, client
		}
		if client == server {
			server = "itself"
		}
		if calls[client] == nil {
			calls[client] = map[string][]AllowedPort{}
		}
		calls[client][server] = withPorts(calls[client][server], x.Ports, r.isUnseen(x))
	}
	return calls
}

func withPorts(list []AllowedPort, names []string, unseen bool) []AllowedPort {
	if len(names) == 0 {
		names = []string{"on all ports"}
	}
	for _, name := range names {
		if i := slices.IndexFunc(list, func(p AllowedPort) bool { return p.Name == name }); i >= 0 {
			list[i].Unseen = list[i].Unseen || unseen
		} else {
			list = append(list, AllowedPort{name, unseen})
		}
	}
	slices.SortFunc(list, func(a, b AllowedPort) int { // TCP/80 before TCP/443
		return cmp.Or(cmp.Compare(a.Name[0], b.Name[0]), cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name))
	})
	return list
}

// callRows returns a row for each client, first that of the outside.
func callRows(calls portsByEnds, areDetails bool) (rows []CallRow) {
	first := outside
	if len(calls[outside]) > 0 && maps.EqualFunc(calls[outside], calls[everyNode], slices.Equal) { // nodes forward outside clients
		first = "outside, nodes"
		calls[first] = calls[outside]
		delete(calls, outside)
		delete(calls, everyNode)
	}
	clients := slices.SortedFunc(maps.Keys(calls), func(a, b string) int {
		return cmp.Or(ordered.CompareBool(b == first, a == first), strings.Compare(a, b))
	})

	for _, client := range clients {
		row := CallRow{Client: client, Detail: areDetails}
		for _, server := range slices.Sorted(maps.Keys(calls[client])) {
			row.Servers = append(row.Servers, CalledServer{server, calls[client][server]})
		}
		rows = append(rows, row)
	}
	return rows
}
