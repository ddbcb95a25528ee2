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

// PeerName spells out the peer "dns", which is not understood in a list of services.
func PeerName(peer string) string {
	if peer == policy.NetworkDNS {
		return "its DNS resolvers"
	}
	return peer
}

// peerGroup is the peers for which one end gains or loses the same ports.
type peerGroup struct {
	head  string // such as "egress of shop/web: TCP/80"
	link  string // "to" or "from"
	peers []changedPeer
}

type changedPeer struct {
	name   string
	except []string // the parts of the peer that do not change in this way
	spared string   // in a group for all ports: those that do not change for this peer
}

// groupPeers puts a peer for which nearly all ports change into the group for all ports. Separate lines that each say
// "everything but" would seem to contradict each other.
func groupPeers(changes []api.PermissionChange, portsOf func(api.PermissionChange) string) (groups []*peerGroup) {
	byHead := map[string]*peerGroup{}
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
		if c.Temporary {
			ports += ", for a limited time,"
		}

		head := fmt.Sprintf("%s of %s: %s", c.Direction, c.Service, ports)
		g := byHead[head]
		if g == nil {
			g = &peerGroup{head: head, link: "to"}
			if c.Direction == policy.Ingress.String() {
				g.link = "from"
			}
			byHead[head] = g
			groups = append(groups, g)
		}
		g.peers = append(g.peers, peer)
	}
	return groups
}

// String returns a text such as "egress of shop/web: everything to every pod, world, except TCP/5432 to shop/db".
func (g *peerGroup) String() string {
	if p := g.peers[0]; len(g.peers) == 1 && p.spared != "" {
		return fmt.Sprintf("%s %s %s, except %s", g.head, g.link, p.name, p.spared)
	}

	var names, spared []string
	hasSpared, isPart := map[string]bool{}, map[string]bool{}
	for _, p := range g.peers {
		if p.spared != "" {
			hasSpared[p.name] = true
			spared = append(spared, p.spared+" "+g.link+" "+p.name)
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
	text := g.head + " " + g.link + " " + strings.Join(names, ", ")
	if len(spared) > 0 {
		text += ", except " + strings.Join(spared, "; ")
	}
	return text
}
