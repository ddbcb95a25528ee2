package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

const (
	learnAtLeast = 8 * time.Second  // a wrong edge would show, and rare ones come twice
	learnAtMost  = 40 * time.Second // the rarest edge comes every 5 s, after its client is up
	phaseTime    = 6 * time.Second  // of normal traffic per mode: every rare edge at least once
	settled      = 31 * time.Second // after their start, what one workload alone does is looked at more closely
	alertsTime   = 2 * time.Minute  // limits the wait for every kind of alert; a busy daemon first reads the whole scan

	learning = 3 // the acts that end with the shop learned, from the first
)

// What is left up at the end, by the environment's KEEP.
const (
	keepNothing = ""
	keepLearned = "learn" // the shop as it is learned: no policy yet, an attacker's call held for review
)

// Run plays the demo from beginning to end, or until the shop is learned. Its error says that something was
// not as promised, or that it could not go on; either way nothing is left behind unless keep says so.
func Run(ctx context.Context, out io.Writer, keep string) (err error) {
	was, err := snapshot()
	if err != nil {
		return err
	}
	s, err := open()
	if err != nil {
		return err
	}
	if keep != keepNothing {
		s.name = "shop"
	}
	t := newTeller(out)
	t.say("Bulkhead: a shop of containers on this machine, learned, isolated by policy, then attacked from inside.")
	err = perform(ctx, s, t, keep == keepLearned)
	if keep != keepNothing && err == nil {
		err = t.summary()
		s.hints(t, keep == keepLearned)
		return err
	}
	if downErr := s.down(); downErr != nil {
		return errors.Join(err, fmt.Errorf("take the shop down: %w", downErr))
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; the shop was taken down")
	}
	if err != nil {
		return err
	}
	left, err := was.leftovers(s.lab.Name, s.lab.Dir, s.dir)
	if err != nil {
		return err
	}
	t.promise(len(left) == 0, "nothing left behind", "%s", orNone(left))
	return t.summary()
}

// perform is the acts, or those of learning alone. It ends early only when going on makes no sense.
func perform(ctx context.Context, s *stage, t *teller, learn bool) error {
	acts := []struct {
		title string
		play  func(context.Context, *stage, *teller) error
	}{
		{"The shop comes up through a real CNI chain", actUp},
		{"Learn: everything may pass, and is written down", actLearn},
		{"An attacker is there while Bulkhead learns", actIntrude},
		{"Decide: suspicious calls are kept out of policy", actReview},
		{"Protect: generated policies are tried, and nothing is dropped", actAlert},
		{"Protect again: all other traffic is dropped", actEnforce},
		{"Lookups: data can no longer leave by DNS", actLookups},
		{"Attack: " + attackerService + " was taken over", actAttack},
		{"Alerts: who, what, why", actAlerts},
		{"Allow: one command opens a call, and one closes it again", actAllow},
		{"Audit: who got into " + victimService + ", and what let them?", actAudit},
		{"Quarantine: one command cuts " + attackerService + " off", actQuarantine},
	}
	if learn {
		acts = acts[:learning]
	}
	for i, act := range acts {
		t.act(i+1, len(acts), act.title)
		if err := act.play(ctx, s, t); err != nil {
			return err
		}
	}
	return nil
}

func actUp(ctx context.Context, s *stage, t *teller) error {
	began := time.Now()
	if err := s.up(ctx); err != nil {
		return err
	}
	t.say("%d pods attached by bridge, host-local and bulkhead-cni in %.1f s; rules were active before any of them ran",
		len(s.graph.Pods()), time.Since(began).Seconds())
	if err := s.play(ctx); err != nil {
		return err
	}
	t.command("bulkhead status")
	status, err := s.cli(ctx, "status")
	if err != nil {
		return err
	}
	t.quote(status, 8)
	return nil
}

// actLearn waits until every edge of graph.yaml was reported, the rare one and that of the start
// too, and a little longer for one that should not be there.
func actLearn(ctx context.Context, s *stage, t *teller) error {
	var c comparison
	began := time.Now()
	for ctx.Err() == nil && time.Since(began) < learnAtMost {
		g, err := s.client.Graph(ctx)
		if err != nil {
			return err
		}
		c = compare(s.graph, g)
		if c.Found == c.True {
			break
		}
		if err := pause(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
	took := time.Since(began)
	if err := pause(ctx, learnAtLeast-took); err != nil {
		return err
	}
	g, err := s.client.Graph(ctx)
	if err != nil {
		return err
	}
	c = compare(s.graph, g)
	done, err := s.count()
	if err != nil {
		return err
	}
	t.say("%s; the last call was learned after %.0f s", done, took.Seconds())
	t.command("bulkhead graph")
	text, err := s.cli(ctx, "graph")
	if err != nil {
		return err
	}
	t.quote(text, 12)
	for _, e := range c.Missing {
		t.say("not seen: %s", e)
	}
	for _, e := range c.Wrong {
		t.say("wrong: %s", e)
	}
	t.promise(c.Found == c.True && len(c.Wrong) == 0, "learned graph, compared with the true one", "%d of %d calls, %d wrong", c.Found, c.True, len(c.Wrong))
	t.promise(done.failures == 0, "calls while learning", "%s", done)
	return nil
}

// actIntrude has a taken-over service read from the victim while everything may pass. It is held.
func actIntrude(ctx context.Context, s *stage, t *teller) error {
	if err := pause(ctx, time.Until(s.began.Add(settled))); err != nil {
		return err
	}
	attacker, err := s.graph.PodOf(attackerService)
	if err != nil {
		return err
	}
	victim, err := s.graph.PodOf(victimService)
	if err != nil {
		return err
	}
	to := netip.AddrPortFrom(victim.Addrs[0], victim.Service.Ports[0].Port)
	t.say("%s, taken over, calls %s at %s", attackerService, victimService, to)
	if _, err := s.attack(ctx, podName(attacker), lab.User, "connect", "-to", to.String()); err != nil {
		return err
	}
	if s.datapath == bpfpath.Socket {
		return nil // every call goes to a pod's own address there, so this one does not stand out, and is not held
	}
	held, err := s.held(ctx, "default/"+attackerService)
	if err != nil {
		return err
	}
	args := []string{"protect", "default/" + attackerService, "--accept", "traffic", "--dry-run"}
	t.command("bulkhead " + strings.Join(args, " "))
	out, err := s.cli(ctx, args...)
	if !stepsRemain(err) {
		return fmt.Errorf("protect does not wait for a decision: %v\n%s", err, out)
	}
	t.quote(out, 12)
	t.promise(len(held) > 0, "an attack while learning", "held for a decision")
	return nil
}

// actReview allows the one honest call that looks like an attack, and denies what the attacker did.
func actReview(ctx context.Context, s *stage, t *teller) error {
	attacks, err := s.held(ctx, "default/"+attackerService)
	if err != nil {
		return err
	}
	decisions := []command.Command{command.Allow(command.Call{Client: "default/frontend", Server: "metadata", Protocol: "TCP", Port: 80})}
	for _, e := range attacks {
		decisions = append(decisions, command.Deny(command.Call{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}))
	}
	if s.datapath == bpfpath.Socket {
		victim, err := s.graph.PodOf(victimService)
		if err != nil {
			return err
		}
		call := command.Call{Client: "default/" + attackerService, Server: "default/" + victimService, Protocol: "TCP", Port: victim.Service.Ports[0].Port}
		decisions = append(decisions, command.Deny(call))
	}
	for _, c := range decisions {
		t.command(c.Yes().String())
		out, err := s.cli(ctx, c.Yes().Args()...)
		if err != nil {
			return err
		}
		t.quote(out, 6)
	}
	return nil
}

// held waits until calls of a service are held for a decision, 5 seconds at most, and returns them.
func (s *stage) held(ctx context.Context, service string) ([]api.HeldEdge, error) {
	for range 20 {
		review, err := s.client.Review(ctx)
		calls := slices.DeleteFunc(review.Held, func(e api.HeldEdge) bool { return e.Client != service })
		if err != nil || len(calls) > 0 {
			return calls, err
		}
		if err := pause(ctx, 250*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// traffic lets the shop run for a while and notes whether any call failed.
func traffic(ctx context.Context, s *stage, t *teller, what string) error {
	before, err := s.count()
	if err != nil {
		return err
	}
	if err := pause(ctx, phaseTime); err != nil {
		return err
	}
	after, err := s.count()
	if err != nil {
		return err
	}
	d := after.since(before)
	t.promise(d.calls > 0 && d.failures == 0, what, "%s", d)
	return nil
}

func actAttack(ctx context.Context, s *stage, t *teller) error {
	before, err := s.count()
	if err != nil {
		return err
	}
	b, err := s.startBattle(ctx, t)
	if err != nil {
		return err
	}
	t.say("its own calls go to the catalogue and DNS; a capture at %s's interface, before all rules, shows what arrives", victimService)
	if err := b.run(ctx); err != nil {
		return err
	}
	after, err := s.count()
	if err != nil {
		return err
	}
	d := after.since(before)
	t.promise(d.calls > 0 && d.failures == 0, "calls of the shop meanwhile", "%s", d)
	return nil
}
