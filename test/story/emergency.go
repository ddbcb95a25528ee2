package story

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// emergency takes a step while the emergency switch is on.
func (p *player) emergency(args []string) {
	if p.partitioned {
		return
	}
	resolvers := map[string]netip.Addr{}
	for _, s := range p.running() {
		resolvers[s.id] = p.newest(s.id).resolver
	}
	if p.switchIsOn() {
		p.run([]string{"mode", "--lift"}, false)
	}

	on := p.run([]string{"mode", "--all", "learn"}, false)
	p.addressCalls = nil
	p.take(strings.Join(args, " "))
	preview := p.run([]string{"mode", "--lift", "--dry-run"}, false).command
	off := p.run([]string{"mode", "--lift"}, false)
	p.undoable = nil // the switch is no change that undo reverts

	p.checkLaw(2, func(k *checker) { k.liftListsBreaks(on, off, preview) })
	p.checkLaw(3, func(k *checker) {
		// A restart can give a service another resolver, which has a policy of its own.
		calls := filter(on.before.changed(off.after), func(x call) bool {
			return !isName(x.server) || p.newest(x.client).resolver == resolvers[x.client]
		})
		modes := on.before.changedModes(off.after)
		k.require(off, "lift-restores", len(calls)+len(modes) == 0, "%v and the modes of %v are not as before the switch", calls, modes)
	})
}

// liftListsBreaks is the part of law 2 about the end of the emergency switch. Its preview lists each connection that
// has passed under the switch, that nobody has refused, and that is blocked afterwards.
func (k *checker) liftListsBreaks(on, off *turn, preview *command) {
	broken := filter(sortedCalls(k.lastUsed), func(x call) bool {
		return k.lastUsed[x].After(on.began) && x.protocol() == "TCP" && off.after.verdicts[x].passes == no && !k.refused[x]
	})
	for _, x := range k.addressCalls {
		if x.passed && !k.isDecided(x) && !k.connects(x) {
			broken = append(broken, x.call)
		}
	}

	for _, x := range broken {
		isListed := slices.ContainsFunc(preview.Breaks, func(e edge) bool {
			if slices.Contains(e.Names, x.server) { // the row is printed with its name, which may have moved since
				e.Server = x.server
			}
			return k.isEdgeOf(x)(e)
		})
		lacksLookup := x.byName() && off.after.verdicts[x].allowed() == yes && k.warnsOfBreak(preview, x) // it lists the query instead
		k.require(off, "lift-lists-"+k.kindOf(x), isListed || lacksLookup, "the lift blocks %v; its preview lists %v", x, preview.Breaks)
	}
}

// maintain lowers the mode of a namespace for a while, as for a maintenance window.
func (p *player) maintain(args []string) {
	if !p.kubernetes || p.team { // on a host, default removes the modes of the services
		return
	}
	set := func(mode string) *turn { return p.run([]string{"mode", "-n", args[0], mode}, false) }

	start := set("default") // the namespace has no label afterwards, so it must have none before
	set(args[1])
	end := set("default")

	p.checkLaw(3, func(k *checker) {
		calls, modes := start.after.changed(end.after), start.after.changedModes(end.after)
		k.require(end, "default-restores", len(calls)+len(modes) == 0, "%v and the modes of %v are not as before the lower mode", calls, modes)
	})
}

// regretMode sets a mode while the emergency switch is on, lifts the switch, and then undoes the mode.
func (p *player) regretMode(args []string) {
	if p.kubernetes || p.partitioned { // in Kubernetes, the two changes have numbers of different kinds
		return
	}
	if p.switchIsOn() {
		p.run([]string{"mode", "--lift"}, false)
	}

	on := p.run([]string{"mode", "--all", "learn"}, false)
	p.run([]string{"mode", args[0], args[1]}, false)
	lift := p.run([]string{"mode", "--lift"}, false).command.changes()
	p.undoable = nil // the modes from before the change are those under the switch
	if len(lift) != 1 {
		must(fmt.Errorf("the lift reported the changes %v, want one", lift))
	}
	undo := p.run([]string{"undo", fmt.Sprint(lift[0] - 1)}, false)

	p.checkLaw(3, func(k *checker) {
		modes := on.before.changedModes(undo.after)
		k.require(undo, "restores-covered-mode", len(modes) == 0, "the modes of %v are not as before the switch", modes)
	})
}

// switchIsOn reports whether the emergency switch is on. An undo may have turned it on again.
func (p *player) switchIsOn() bool {
	var modes []struct{ Source string }
	p.terminal.get("/v1/modes", &modes)
	return slices.ContainsFunc(modes, func(m struct{ Source string }) bool { return m.Source == "switch" })
}
