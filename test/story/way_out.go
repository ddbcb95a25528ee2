package story

import "syscall"

// wayOut turns the emergency switch on while the daemon of a single host is down, lets the daemon return, and lifts the
// switch.
func (p *player) wayOut(args []string) {
	if p.kubernetes || len(p.hosts) > 1 {
		return
	}
	if p.switchIsOn() {
		p.run([]string{"mode", "--lift"}, false)
	}

	// Without a daemon, nobody learns from these calls.
	calls := filter(p.calls(), func(c call) bool { return c.protocol() == "TCP" && isService(c.client) && isService(c.server) })
	calls = filter(calls, func(c call) bool { return p.matrix().verdicts[c].passes == no })
	var passed map[call]bool
	signal := map[string]syscall.Signal{"stop": syscall.SIGTERM, "kill": syscall.SIGKILL}[args[0]]
	on := p.turn("mode", func(t *turn) {
		p.withoutDaemon(t, signal, func() {
			t.command = p.execute("mode", "--all", "learn", "--yes")
			passed = p.send(calls, t.before)
		})
	})
	p.checkLaw(2, func(k *checker) {
		blocked := filter(calls, func(c call) bool { return !passed[c] })
		k.require(on, "way-out", on.command.code == 0 && len(blocked) == 0, "%s, and %v stay blocked", on.command.outcome(), blocked)
		k.require(on, "switch-outlasts-downtime", p.switchIsOn(), "the daemon has returned without the switch")
	})

	off := p.run([]string{"mode", "--lift"}, false)
	p.undoable = nil // the switch is no change that undo reverts
	p.checkLaw(3, func(k *checker) {
		changed, modes := on.before.changed(off.after), on.before.changedModes(off.after)
		k.require(off, "lift-restores", len(changed)+len(modes) == 0, "%v and the modes of %v are not as before the switch", changed, modes)
	})
}
