package protect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxObserved is the number of observed rules above which a plan lists them only on request. It always lists the others.
const maxObserved = 120

// outside is the name of all addresses that belong to no service.
const outside = "outside"

// everyNode is the peer of a proposed rule for all nodes.
const everyNode = "every node"

var peerNames = map[string]string{"every outside address": outside, policy.NetworkWorld: outside}

// allowedPort is one entry of the table of calls. Both ends of a call may have a rule for it.
type allowedPort struct {
	name   string
	unseen bool
}

// printCalls prints the calls that some rules allow, by client. It marks and explains those that were neither seen nor
// answered.
func (r *run) printCalls(rules []api.ProposedRule) {
	rules = slices.DeleteFunc(r.env.ShowRules(rules), func(x api.ProposedRule) bool { return x.Basis == api.BasisClosed })
	others := slices.DeleteFunc(slices.Clone(rules), func(x api.ProposedRule) bool { return x.Basis == api.BasisObserved })
	hidden := len(rules) - len(others)
	if hidden > maxObserved && !r.flags.Details {
		rules = others
		r.out().Prose("This plan has %d rules for calls that were seen. To list them, add --details.", hidden)
	}
	if len(rules) == 0 {
		return
	}

	calls := map[string]map[string][]allowedPort{} // by client and server
	reasons := map[string][]string{}               // the services that have each
	for _, x := range rules {
		client, server := cmp.Or(peerNames[x.Peer], x.Peer), x.Service
		if x.Direction == policy.Egress.String() {
			client, server = server, client
		}
		client, server = r.env.Suggest(client), r.env.Suggest(server) // translated before the columns are aligned
		if client == server {
			server = "itself"
		}
		unseen := x.Basis != api.BasisObserved && x.Reason != "" && r.Opts.Answers[x.Question] == ""
		if unseen {
			reasons[x.Text] = ordered.Union(reasons[x.Text], []string{x.Service})
		}
		if calls[client] == nil {
			calls[client] = map[string][]allowedPort{}
		}
		calls[client][server] = withPorts(calls[client][server], x.Ports, unseen)
	}

	r.printCallTable(calls)
	footnotes := map[string][]string{} // the reasons, by the services that have them
	for _, text := range slices.Sorted(maps.Keys(reasons)) {
		names := strings.Join(reasons[text], " ")
		footnotes[names] = append(footnotes[names], text)
	}
	for _, names := range slices.Sorted(maps.Keys(footnotes)) {
		r.out().Item("* ", "More than was seen for %s. %s", services(strings.Fields(names)), strings.Join(footnotes[names], " "))
	}
	r.paragraph()
}

func withPorts(list []allowedPort, names []string, unseen bool) []allowedPort {
	if len(names) == 0 {
		names = []string{"on all ports"}
	}
	for _, name := range names {
		if i := slices.IndexFunc(list, func(p allowedPort) bool { return p.name == name }); i >= 0 {
			list[i].unseen = list[i].unseen || unseen
		} else {
			list = append(list, allowedPort{name, unseen})
		}
	}
	slices.SortFunc(list, func(a, b allowedPort) int { // TCP/80 before TCP/443
		return cmp.Or(cmp.Compare(a.name[0], b.name[0]), cmp.Compare(len(a.name), len(b.name)), cmp.Compare(a.name, b.name))
	})
	return list
}

// printCallTable prints a row for each client, first that of the outside. Unlike [cli.Env.Table], it wraps long rows.
func (r *run) printCallTable(calls map[string]map[string][]allowedPort) {
	const header = "CLIENT"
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
	width := len(header)
	for _, client := range clients {
		width = max(width, len(client))
	}
	row := func(client, text string) { r.out().Item(fmt.Sprintf("%-*s  ", width, quote.Text(client)), "%s", text) }

	row(header, "MAY CALL")
	for _, client := range clients {
		var servers []string
		for _, server := range slices.Sorted(maps.Keys(calls[client])) {
			ports := cli.Names(calls[client][server], func(p allowedPort) string {
				if p.unseen {
					return p.name + "*"
				}
				return p.name
			})
			servers = append(servers, server+" "+strings.Join(ports, ", "))
		}
		row(client, strings.Join(servers, "; "))
	}
}
