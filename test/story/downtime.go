package story

import (
	"maps"
	"slices"
	"syscall"
	"time"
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
	p.change("restart-daemon", func(t *turn) {
		var calls []call
		if slices.Contains(args, "traffic") && !p.partitioned {
			// Only the daemon can allow a new address of a name.
			calls = filter(p.calls(), func(c call) bool {
				return slices.Contains(p.declared, c) && (!c.byName() || p.tried[c].state == p.stateOf(c))
			})
		}
		p.withoutDaemon(t, signal, func() { t.unattended = p.send(calls, t.before) })
	})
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
