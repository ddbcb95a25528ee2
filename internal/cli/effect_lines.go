package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// EffectLines describes an effect, which may be nil. Peers that change in the same way at one end share a line.
func EffectLines(e *api.Effect) (lines []EffectLine) {
	if e == nil {
		return nil
	}
	for _, g := range groupPeers(e.Changes, func(c api.PermissionChange) string { return c.Gains }) {
		lines = append(lines, EffectLine{terminal.Gain, quote.Text(g.String())})
	}
	for _, g := range groupPeers(e.Changes, func(c api.PermissionChange) string { return c.Loses }) {
		lines = append(lines, EffectLine{terminal.Loss, quote.Text(g.String())})
	}
	if e.Truncated {
		lines = append(lines, EffectLine{Text: "… and more changes than one preview can list; preview the change in parts"})
	}
	if e.Overridable {
		lines = append(lines, EffectLine{Text: "cluster-wide policies, which your role cannot read, may override this for calls that were not recorded"})
	}
	return lines
}

// PeerName spells out the peers "dns" and "world", which are not understood in a list of services.
func PeerName(peer string) string {
	switch peer {
	case policy.NetworkDNS:
		return "its DNS resolvers"
	case policy.NetworkWorld:
		return "outside"
	}
	return peer
}

// peerGroup is the peers for which one end gains or loses the same ports.
type peerGroup struct {
	changedEnd
	peers []changedPeer
}

type changedEnd struct {
	service, direction, ports string
	temporary                 bool
}

type changedPeer struct {
	name   string
	except []string // the parts of the peer that do not change in this way
	spared string   // in a group for all ports: those that do not change for this peer
}

// groupPeers puts a peer for which nearly all ports change into the group for all ports. Separate lines that each say
// "everything but" would seem to contradict each other.
func groupPeers(changes []api.PermissionChange, portsOf func(api.PermissionChange) string) (groups []*peerGroup) {
	byEnd := map[changedEnd]*peerGroup{}
	for _, c := range changes {
		ports := portsOf(c)
		if ports == "" {
			continue
		}
		peer := changedPeer{name: PeerName(c.Peer)}
		for _, name := range c.Except {
			peer.except = append(peer.except, PeerName(name))
		}
		if spared, found := strings.CutPrefix(ports, portset.AllBut); found && len(c.Except) == 0 {
			ports, peer.spared = portset.All.Text(), spared
		}

		end := changedEnd{c.Service, c.Direction, ports, c.Temporary}
		g := byEnd[end]
		if g == nil {
			g = &peerGroup{changedEnd: end}
			byEnd[end] = g
			groups = append(groups, g)
		}
		g.peers = append(g.peers, peer)
	}
	return groups
}

// String returns a text such as "all calls from shop/web to every pod, outside, except TCP/5432 to shop/db".
func (g *peerGroup) String() string {
	own, link := "from", "to"
	if g.direction == policy.Ingress.String() {
		own, link = link, own
	}

	var names, spared []string
	hasSpared, isPart := map[string]bool{}, map[string]bool{}
	for _, p := range g.peers {
		if p.spared != "" {
			hasSpared[p.name] = true
			spared = append(spared, p.spared+" "+link+" "+p.name)
		}
		for _, name := range p.except {
			isPart[name] = true
		}
	}

	// A part of a wider peer is named once, with its spared ports.
	for _, p := range g.peers {
		except := slices.DeleteFunc(slices.Clone(p.except), func(name string) bool { return hasSpared[name] })
		switch {
		case len(except) > 0:
			names = append(names, p.name+" (except "+strings.Join(except, ", ")+")")
		case p.spared == "" || !isPart[p.name]:
			names = append(names, p.name)
		}
	}

	peers := strings.Join(names, ", ")
	text := fmt.Sprintf("calls %s %s %s %s", own, g.service, link, peers)
	switch g.ports {
	case portset.All.Text():
		text = "all " + text
	case "DNS lookups":
		text = fmt.Sprintf("DNS lookups of %s by %s", peers, g.service)
	default:
		text += " on " + g.ports
	}
	if g.temporary {
		text += ", for a limited time"
	}
	if len(g.peers) == 1 && len(spared) == 1 {
		spared[0] = g.peers[0].spared
	}
	if len(spared) > 0 {
		text += ", except " + strings.Join(spared, "; ")
	}
	return text
}
