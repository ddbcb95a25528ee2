package policycmd

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// listedPeers limits the peers in one sentence.
const listedPeers = 20

// PrintExposure is the printer of "exposure".
func PrintExposure(v cli.View, r ExposureResult) {
	if r.Named != nil {
		printService(v, r.Services[0], r.Named)
	} else {
		printServices(v, r)
	}

	v.Line("")
	for _, limit := range slices.Concat(r.Limits, exposure.ServiceLimits(r.Services, v.Name)) {
		v.Item("note: ", "%s", v.Invoked(limit))
	}
	if names := cli.Names(r.RestrictedLookups, v.Name); len(names) > 0 {
		v.Item("note: ", "the lookups of %s are restricted, so calls to other names fail", count.List(names, 5))
	}
	for _, gap := range r.Incomplete {
		v.Warning("incomplete: ", "%s", terminal.Message(v.Invoked(gap)))
	}
	v.Detail().Prose("%s", exposure.Summary(r.Pairs, r.WithExcess > 0))

	for _, next := range r.NextSteps {
		line := terminal.Verbatim(next.Advice[0].Command)
		switch next.Step {
		case stepForget:
			v.Item("note: ", "nothing runs for %s; a service that is gone for good counts until you forget it: %s",
				count.List(cli.Names(r.Stopped, v.Name), 5), line)
		case stepNarrow:
			v.Prose("To allow only what is used: %s", line)
		case stepLookups:
			v.Prose("To restrict DNS: %s", line)
		case stepCloseNode:
			v.Prose("To restrict calls from the %s: %s", v.Node(), line)
		case stepClose:
			v.Prose("To cover services that you add later, if you have not yet: %s", line)
		}
	}
}

// printServices prints a line for each service.
func printServices(v cli.View, r ExposureResult) {
	if r.WithExcess == 0 {
		v.Prose("No service allows more than it uses, or than you chose to allow.")
	} else {
		v.Prose("%d of %s calls that were never used.", r.WithExcess, cli.Plural(len(r.Services), "service allows", "services allow"))
	}

	var rows [][]string
	for _, s := range r.Services {
		clients, servers := peerCount(s.Ingress), peerCount(s.Egress)
		rows = append(rows, []string{v.Name(s.Service), s.Mode, clients, servers, strconv.Itoa(s.Excess), permissionText(v, s.Worst)})
	}
	v.Table("SERVICE MODE CLIENTS SERVERS UNUSED WIDEST", rows)
}

// peerCount returns a text such as "2", "2+outside" or "outside".
func peerCount(e api.EndExposure) string {
	if e.Outside {
		return strings.TrimPrefix(strconv.Itoa(e.Services)+"+outside", "0+")
	}
	return strconv.Itoa(e.Services)
}

// printService prints what the policies of both ends allow, and then the permissions of the service's own end.
func printService(v cli.View, s api.ServiceExposure, named *namedExposure) {
	list := func(e api.EndExposure) string {
		names := cli.Names(e.Peers, func(r api.Reach) string { return v.End(r.Service) + " (" + r.Ports + ")" })
		return cmp.Or(count.List(names, listedPeers), "no other service")
	}
	v.Prose("%s can be called by %s.", v.Name(s.Service), list(s.Ingress))
	if len(named.OutsideClients) > 0 {
		v.Prose("From outside, it can be called by %s.", hostsText(named.OutsideClients))
	}
	if len(named.ProbedPorts) > 0 {
		v.Prose("Every process of its node can call the ports of its probes (%s).", strings.Join(named.ProbedPorts, ", "))
	}
	if len(s.NodeClients) > 0 {
		v.Prose("On the host network, %s can do what the %s can.", count.List(cli.Names(s.NodeClients, v.Name), listedPeers), v.Node())
	}
	v.Prose("It can call %s.", list(s.Egress))
	if len(named.OutsideServers) > 0 {
		v.Prose("Outside, it can call %s.", hostsText(named.OutsideServers))
	}
	if s.Lookups != nil {
		v.Prose("It can look up %s.", cmp.Or(count.List(s.Lookups.Names, listedPeers), "no outside name"))
	}
	for _, p := range named.Unused {
		label := "Allowed, but never used: "
		if p.Held {
			label = "Allowed, but held for review: "
		} else if p.Refused {
			label = "Allowed, but denied in review: "
		}
		v.Item(label, "%s", permissionText(v, &p))
	}

	var rows [][]string
	for _, p := range s.Permissions {
		class := p.Class
		if class == api.ClassExcess {
			class = "unused" // as in the column UNUSED
		}
		rows = append(rows, []string{class, peerText(v, &p), p.Ports, cmp.Or(ruleText(v, p.Rule), "-"), cmp.Or(p.Reason, "-")})
	}
	v.Detail().Line("")
	v.Detail().Table("CLASS PEER PORTS RULE REASON", rows)
}

func hostsText(hosts []outsideHost) string {
	return count.List(cli.Names(hosts, func(h outsideHost) string {
		peer := h.Peer
		if peer == policy.NetworkWorld {
			peer = "any address"
		}
		if len(h.Except) > 0 {
			peer += " except " + count.List(h.Except, 3)
		}
		return peer + " (" + strings.Join(h.Ports, ", ") + ")"
	}), listedPeers)
}

func peerText(v cli.View, p *api.Permission) string {
	peer := cli.PeerName(v.End(cmp.Or(p.Display.Peer, p.Peer)))
	text := "to " + peer
	if p.Direction == policy.Ingress.String() {
		text = "from " + peer
	}

	except := p.Except
	if p.Display.Except != nil {
		except = p.Display.Except
	}
	if len(except) > 0 {
		text += " except " + count.List(cli.Names(except, v.End), 3)
	}
	if p.Workload != "" {
		text += ", for " + v.Name(p.Workload)
	}
	return text
}

func permissionText(v cli.View, p *api.Permission) string {
	if p == nil {
		return "-"
	}
	calls := "calls " + peerText(v, p) + " on " + p.Ports
	if p.Ports == portset.All.Text() {
		calls = "all calls " + peerText(v, p)
	}
	return calls + " (" + cmp.Or(ruleText(v, p.Rule), p.Reason) + ")"
}

// ruleText returns the identifier of a rule, such as "shop/db ingress[0]", with the display name of its policy.
func ruleText(v cli.View, rule string) string {
	name, place, _ := strings.Cut(rule, " ")
	return strings.TrimSpace(v.Name(name) + " " + place)
}
