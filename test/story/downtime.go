package story

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// storeDelay is the age at which what a daemon has learned outlasts a crash.
const storeDelay = time.Second

// withoutDaemon stops the daemon of the user's host, lets something happen, and starts the daemon again.
func (p *player) withoutDaemon(t *turn, signal syscall.Signal, happen func()) {
	p.checkLaw(11, func(k *checker) { k.nothingIsAccused(t) }) // alerts are not stored
	p.printed, t.stopped = nil, p.terminal.name()
	if signal == syscall.SIGKILL {
		p.excuseCrash()
	}

	p.terminal.stopDaemon(signal)
	happen()
	p.flight.sweep()
	p.terminal.startDaemon()
}

// excuseCrash drops the expectations that rest on what the daemon may not have stored yet.
func (p *player) excuseCrash() {
	isRecent := func(t time.Time) bool { return time.Since(t) < storeDelay }
	maps.DeleteFunc(p.observed, func(c call, _ bool) bool { return isRecent(p.tried[c].since) })
	maps.DeleteFunc(p.blocked, func(c call, _ bool) bool { return isRecent(p.tried[c].since) })
	maps.DeleteFunc(p.stoppedIn, func(id, _ string) bool { return isRecent(p.stoppedAt[id]) })

	// The address of a name is stored less often. Only the holder delivers the responses that wait for the daemon.
	p.flight.end(func(s *stream) bool {
		c := s.path.call
		return s.passes && (c.byName() && isRecent(p.tried[c].since.Add(storeDelay)) || c.isQuery() && !p.has("holder"))
	})
}

func (p *player) restartDaemon(args []string) {
	signal := map[string]syscall.Signal{"stop": syscall.SIGTERM, "kill": syscall.SIGKILL}[args[0]]
	var plans outagePlans
	if signal == syscall.SIGKILL && p.plansAcrossOutage() {
		plans.before = p.dryProtect()
	}
	t := p.change("restart-daemon", func(t *turn) {
		var calls []call
		if slices.Contains(args, "traffic") && !p.partitioned {
			// Only the daemon can allow a new address of a name.
			calls = filter(p.calls(), func(c call) bool {
				return slices.Contains(p.declared, c) && (!c.byName() || p.tried[c].state == p.stateOf(c))
			})
		}
		p.withoutDaemon(t, signal, func() {
			t.unattended = p.send(calls, t.before)
			if plans.before != nil && len(enforcedBy(plans.before)) > 0 {
				plans.during = p.planWithoutNode()
			}
		})
	})
	if plans.during != nil {
		p.checkLaw(13, func(k *checker) { k.deadNodeHoldsItsServices(t, plans) })
	}
}

// crash kills the daemon while the pods of a service are replaced.
func (p *player) crash(args []string) {
	s := p.service(args[0])
	if !slices.Contains(p.running(), s) || p.partitioned {
		return
	}
	p.change("restart", func(t *turn) {
		stop, meanwhile := func() { p.stopPods(s, 0) }, func() {}
		if args[1] == "before" {
			stop, meanwhile = meanwhile, stop
		}
		stop()
		p.withoutDaemon(t, syscall.SIGKILL, meanwhile)
		t.refused = p.startPod(s)
	})
}

// startUnattended starts a pod through the CNI plugin while the daemon is down. A pod that has to wait starts afterwards.
func (p *player) startUnattended(args []string) {
	s := p.service(args[0])
	var refusal error
	t := p.change("restart", func(t *turn) {
		p.withoutDaemon(t, syscall.SIGTERM, func() {
			if refusal = p.startPod(s); refusal != nil {
				last := len(s.pods) - 1
				p.engine.stop(s.pods[last])
				s.pods = s.pods[:last]
			}
		})
		if refusal != nil {
			t.refused = p.startPod(s)
		}
	})
	p.checkLaw(2, func(k *checker) {
		k.require(t, "failure-policy", (refusal == nil) == (args[1] == "starts"), "want a pod that %s, got the error %v", args[1], refusal)
	})
}

// freezeAt returns the number of actions after which the story of a seed freezes its daemon. Half of the stories end
// before that. It has dice of its own, so that it changes no other draw.
func freezeAt(seed uint64) int { return 1 + rand.New(rand.NewPCG(seed, 5)).IntN(2*drawsPerStory) }

// freezeDaemon suspends the daemon of the user's host while its pods look up names.
func (p *player) freezeDaemon([]string) {
	if p.partitioned {
		return
	}
	var local, outside []*probe
	t := p.change("freeze-daemon", func(t *turn) {
		local, outside = p.repeatedQueries(t.before)
		defer freeze(p.terminal.daemon)()

		// While the holder is frozen too, nothing releases a response from the queue. So these must have skipped it.
		thawHolder := freeze(p.terminal.ruleHolder)
		sendProbes(local)
		thawHolder()

		sendProbes(outside)
		p.flight.sweep()
	})
	p.checkLaw(7, func(k *checker) {
		for _, q := range local {
			k.require(t, "frozen-local-lookup", q.passed, "%s gets no response for the local name %s", q.call.client, q.call.server)
		}
		for _, q := range outside {
			k.require(t, "frozen-lookup", q.passed, "%s gets no response for %s", q.call.client, q.call.server)
		}
	})
}

// repeatedQueries returns queries that teach the daemon of the user's host nothing. They are the lookups that its pods
// have just made, and those of the same pods for a local name that exists and for one that does not.
func (p *player) repeatedQueries(m matrix) (local, outside []*probe) {
	names := []string{localNames[0], "absent.shop.svc.cluster.local"}
	if p.compose {
		names = []string{localNames[1], "absent"}
	}
	add := func(list []*probe, client, name string, once bool) []*probe {
		q := p.queryFor(call{client, name, lookup}, name)
		q.expected, q.once = true, once
		return append(list, q)
	}

	for _, c := range p.calls() {
		if !c.byName() || p.tried[c].state != p.stateOf(c) || m.verdicts[c.lookup()].passes != yes || p.newest(c.client).host != p.terminal {
			continue
		}
		for _, name := range names {
			local = add(local, c.client, name, true)
		}
		outside = add(outside, c.client, c.server, p.has("holder")) // without a holder, only a repeated query is answered
	}
	return local, outside
}

// freeze suspends a program, unless it is nil, and returns when all of its threads have stopped.
func freeze(cmd *exec.Cmd) (thaw func()) {
	if cmd == nil {
		return func() {}
	}
	must(cmd.Process.Signal(syscall.SIGSTOP))
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
	}
	must(err)
	return func() { must(cmd.Process.Signal(syscall.SIGCONT)) }
}
