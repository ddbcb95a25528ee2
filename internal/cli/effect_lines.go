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

// EffectLines describes an effect, which may be nil, with the names of a platform. Peers that change in the same way at one
// end share a line.
func EffectLines(p Platform, e *api.Effect) (lines []EffectLine) {
	if e == nil {
		return nil
	}
	add := func(tone terminal.Tone, changes []api.PermissionChange, isDetail bool) {
		for _, g := range groupPeers(changes, tone) {
			lines = append(lines, EffectLine{tone, quote.Text(g.String()), isDetail, quote.Text(g.caveat)})
		}
	}
	calls, repeated := splitRepeated(shownChanges(p, e.Changes))
	for _, tone := range []terminal.Tone{terminal.Gain, terminal.Loss} {
		add(tone, calls, false)
		add(tone, repeated, true)
	}

	if e.Truncated {
		lines = append(lines, EffectLine{Text: "… and more changes than one preview can list; preview the change in parts"})
	}
	if e.Overridable {
		lines = append(lines, EffectLine{Text: "cluster-wide policies, which your role cannot read, may override this for calls that were not recorded"})
	}
	return lines
}

// shownChanges returns a copy of changes with display names. Those of the daemon also cover stand-ins, such as "every pod".
func shownChanges(p Platform, changes []api.PermissionChange) []api.PermissionChange {
	show := func(display, stored string) string {
		if display == "" {
			return p.End(stored)
		}
		return p.Name(display)
	}
	out := slices.Clone(changes)
	for i, c := range changes {
		out[i].Service = show(c.Display.Service, c.Service)
		out[i].Peer = show(c.Display.Peer, c.Peer)
		out[i].Except = nil
		if c.Display.Except != nil {
			c.Except = c.Display.Except
		}
		for _, name := range c.Except {
			out[i].Except = append(out[i].Except, p.End(name))
		}
	}
	return out
}

// splitRepeated separates the changes at servers that only repeat a change at their client. One end suffices to block a call, so
// the client's entry takes that fact from the server's.
func splitRepeated(changes []api.PermissionChange) (calls, repeated []api.PermissionChange) {
	callOf := func(client, server string, c api.PermissionChange) string {
		return fmt.Sprintf("%q %q %q %q %v %q", client, server, c.Gains, c.Loses, c.Temporary, c.Except)
	}
	atClient, blockedAtServer := map[string]bool{}, map[string]bool{}
	for _, c := range changes {
		if c.Direction == policy.Egress.String() {
			atClient[callOf(c.Service, c.Peer, c)] = true
		} else if c.NotBlocked == "" {
			blockedAtServer[callOf(c.Peer, c.Service, c)] = true
		}
	}

	for _, c := range changes {
		if c.Direction == policy.Egress.String() && blockedAtServer[callOf(c.Service, c.Peer, c)] {
			c.NotBlocked = ""
		}
		if c.Direction == policy.Ingress.String() && atClient[callOf(c.Peer, c.Service, c)] {
			repeated = append(repeated, c)
		} else {
			calls = append(calls, c)
		}
	}
	return calls, repeated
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
	caveat                    string
}

type changedPeer struct {
	name   string
	except []string // the parts of the peer that do not change in this way
	spared string   // in a group for all ports: those that do not change for this peer
}

// groupPeers puts a peer for which nearly all ports change into the group for all ports. Separate lines that each say
// "everything but" would seem to contradict each other.
func groupPeers(changes []api.PermissionChange, tone terminal.Tone) (groups []*peerGroup) {
	byEnd := map[changedEnd]*peerGroup{}
	for _, c := range changes {
		ports, caveat := c.Gains, c.DeniedByPeer
		if tone == terminal.Loss {
			ports, caveat = c.Loses, c.NotBlocked
		}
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

		end := changedEnd{c.Service, c.Direction, ports, c.Temporary, caveat}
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
		text += ", except " + strings.Join(spared, ", and except ")
	}
	return text
}
