package story

import (
	"net/netip"
	"slices"
	"strings"
)

// An addressCall is a connection of one pod to the address of a name, without a lookup. The matrix has no cell for it,
// because its result depends on what that pod has looked up before.
type addressCall struct {
	call        // its server is the address
	named  call // the same call after a lookup
	from   *pod
	passed bool
}

// addressCall draws a new pod that calls the address of a name which its service is known to call.
func (g *generator) addressCall() []string {
	named := filter(sortedCalls(g.observed), func(c call) bool {
		_, runs := g.matrix().verdicts[c]
		return runs && c.byName() && g.matrix().enforced(c) && !g.world.service(c.client).job && !g.world.service(c.client).resolves
	})
	if len(named) == 0 || g.team || g.keepsCalling { // the new pod would look the name up
		return nil
	}
	c := named[g.IntN(len(named))]
	step := "by-address " + c.client + " " + c.server
	return []string{g.pick("restart "+c.client, "scale "+c.client+" 2"), g.pick(step, step+" allow", "emergency "+step)}
}

func (p *player) callByAddress(args []string) {
	named := call{args[0], args[1], outsidePort}
	if !slices.Contains(p.calls(), named) || p.partitioned {
		return
	}
	addr, _ := p.zone.resolve(named.server)
	x := &addressCall{call: call{named.client, addr.String(), outsidePort}, named: named, from: p.newest(named.client)}

	p.turn("by-address", func(t *turn) {
		x.passed = p.connects(x)
		t.after = t.before
		p.awaitAddressRecord(x)
	})
	p.addressCalls = append(p.addressCalls, x)
	if x.passed || p.team {
		return
	}

	// The first replica may know the name, and keeps calling it.
	p.connects(&addressCall{call: x.call, from: p.service(x.client).pods[0]})
	t := p.run(strings.Fields("protect --dry-run -n "+x.from.service.project+p.out()), false)
	p.checkLaw(6, func(k *checker) { k.addressDenialIsListed(t, x) })

	if slices.Contains(args, "allow") {
		p.allowAddressAlert(x)
	}
}

// allowAddressAlert allows the alert about a blocked call by address. Law 4 then requires that the call passes.
func (p *player) allowAddressAlert(x *addressCall) {
	var about alert
	found := poll(longWait, func() bool {
		about = find(p.terminal.alerts(), func(a alert) bool {
			return a.Kind == "denied" && strings.Contains(a.text, x.from.name) && strings.Contains(a.text, `"`+x.server+`"`)
		})
		return about.ID != ""
	})
	if !found { // the user is at another host, or the call has joined a summary
		p.note("  # no alert names %v", x.call)
		p.idleFollows++
		return
	}

	t := p.runOnly(strings.Fields("allow "+about.ID+p.out()), false) // a call to the name would look it up
	p.checkLaw(4, func(k *checker) {
		if t.command.code == 0 {
			k.require(t, "packets-address-of-name", k.connects(x), "%v is blocked after exit code 0", x.call)
		}
	})
}

// connects makes a call by address, and reports whether it passes.
func (w *world) connects(x *addressCall) bool {
	to := netip.AddrPortFrom(netip.MustParseAddr(x.server), outsidePort)
	p := &probe{call: x.call, from: x.from.space, to: to, expected: w.explain(x.call).verdict().passes == yes}
	sendProbes([]*probe{p})
	return p.passed
}

// awaitAddressRecord waits for the edge of a call by address that policy denies. It does not require one.
func (p *player) awaitAddressRecord(x *addressCall) {
	if p.explain(x.call).verdict().allowed() == no && !poll(2*longWait, func() bool { return slices.ContainsFunc(p.recorded(), p.isEdgeOf(x.call)) }) {
		p.note("  # not recorded: %v", x.call)
	}
}

// addressDenialIsListed is the part of law 6 about a blocked call by address. The calls to its name must not hide it.
func (k *checker) addressDenialIsListed(t *turn, x *addressCall) {
	if !k.isDecided(x) && !k.audited && len(k.blocked) < maxListed && t.command.stdout != "" {
		k.require(t, "lists-denied-address", slices.ContainsFunc(t.command.Denials, k.isEdgeOf(x.call)), "%v is blocked, and protect does not list it", x.call)
	}
}

// isDecided reports whether a command has named the address of a call, or refused its name.
func (p *player) isDecided(x *addressCall) bool { return p.refused[x.named] || p.byAddress[x.named] }
