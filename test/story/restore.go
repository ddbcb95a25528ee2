package story

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"syscall"
)

// A backup is a copy of a host's state, with what the user may expect of it.
type backup struct {
	matrix   matrix
	started  int // see world
	observed map[call]bool
}

// canBackUp reports whether the state folder of one host has all policies and modes.
func (w *world) canBackUp() bool { return len(w.hosts) == 1 && !w.kubernetes && !w.folder }

// backUp copies the state of the host, as the manual says.
func (p *player) backUp([]string) {
	if !p.canBackUp() {
		return
	}
	p.change("backup", func(t *turn) {
		p.backup = &backup{t.before, p.started, maps.Clone(p.observed)}
		p.withoutDaemon(t, syscall.SIGTERM, func() { p.terminal.tar("-c", "state") })
	})
}

// restore returns to the latest backup while the containers keep running.
func (p *player) restore([]string) {
	b := p.backup
	if b == nil || b.started != p.started && !p.compose && !p.has("nri") { // no runtime lists the later pods
		return
	}
	t := p.change("restore", func(t *turn) {
		t.rewrites = true
		p.withoutDaemon(t, syscall.SIGTERM, func() { p.terminal.tar("-x") })

		kept := filter(sortedCalls(b.observed), func(c call) bool { return p.observed[c] })
		p.drop(func(call) bool { return true })
		for _, c := range kept {
			p.observed[c] = true
		}
		p.generations = nil
	})
	if b.started == p.started {
		p.checkLaw(3, func(k *checker) { k.returnsTo(t, b.matrix) })
	}
}

func (h *host) tar(args ...string) {
	succeed(exec.Command("tar", append([]string{"-C", h.dir, "-f", h.dir + "/backup.tar"}, args...)...))
}

func (g *generator) rollback() []string {
	if g.kubernetes { // its changes are no generations
		return g.only(g.changed && !g.folder, g.command("", "policy rollback"))
	}
	return g.only(len(g.generations) > 1 && !g.folder, fmt.Sprint("rollback ", 1+g.IntN(len(g.generations)+1)))
}

// rollBack returns to the policies and modes that the Nth last command on this host left; 0 is the last one.
func (p *player) rollBack(args []string) {
	n, _ := parsePorts(args[0])
	own := filter(p.generations, func(t *turn) bool { return t.command.host == p.terminal })
	if len(own) == 0 || p.kubernetes || p.folder || p.partitioned {
		return
	}

	target := own[max(0, len(own)-1-n)]
	t := p.run([]string{"policy", "rollback", fmt.Sprint(slices.Max(target.command.changes()))}, false)
	if t.command.code == 0 {
		p.checkLaw(3, func(k *checker) { k.returnsTo(t, target.after) })
	}
}

// returnsTo is the part of law 3 about a rollback or a restore. Names and resolvers may have moved since.
func (k *checker) returnsTo(t *turn, former matrix) {
	for _, x := range former.changed(t.after) {
		k.require(t, "returns", isName(x.server) || x.port == dnsPort, "%v: got %v, want %v as at that time", x, t.after.verdicts[x], former.verdicts[x])
	}
	k.require(t, "returns-modes", len(former.changedModes(t.after)) == 0, "got the modes %v, want %v as at that time", t.after.modes, former.modes)
}
