package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// cost is a daemon's memory and processor time.
type cost struct {
	rss, peak int // MiB
	cpu       time.Duration
}

func (w *testbed) cost() (c cost) {
	pid := w.lab.DaemonPID(node)
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for _, l := range strings.Split(string(text), "\n") {
		var kb int
		if n, _ := fmt.Sscanf(l, "VmRSS: %d kB", &kb); n == 1 {
			c.rss = kb >> 10
		}
		if n, _ := fmt.Sscanf(l, "VmHWM: %d kB", &kb); n == 1 {
			c.peak = kb >> 10
		}
	}
	text, _ = os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if i := strings.LastIndexByte(string(text), ')'); i > 0 {
		f := strings.Fields(string(text[i+1:]))
		var u, s int
		fmt.Sscan(f[11], &u)
		fmt.Sscan(f[12], &s)
		c.cpu = time.Duration(u+s) * 10 * time.Millisecond
	}
	return c
}

// course is one shop's way from learning to days in production, with what later steps need of earlier ones.
type course struct {
	*testbed
	r        *report
	callers  []string // services that start connections; no jobs
	quiet    int      // alerts while learning
	policies string   // folder
	back     chan string
}

func (w *testbed) measure(ctx, traffic context.Context, learn time.Duration, keep, quick bool, r *report) error {
	c := &course{testbed: w, r: r, back: make(chan string, 1),
		callers: slices.DeleteFunc(w.g.callers(), func(s string) bool { return slices.Contains(jobs, s) })}
	steps := []func() error{
		func() error { return c.learned(ctx, traffic, learn) },
		c.written,
		func() error { return c.waits(ctx, keep) },
		c.poisoned,
		c.enforced,
		func() error { return c.restarted(ctx) },
		func() error { return c.jobsAgain(ctx) },
		func() error { return c.upgraded(ctx) },
		c.rare,
	}
	if !quick {
		steps = append(steps, func() error { return c.attacked(ctx) })
	}
	for _, step := range steps {
		if err := step(); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return nil
}

func (c *course) svc(i int) *Service { return c.g.Service(c.callers[i%len(c.callers)]) }

// broken notes connections that failed.
func (c *course) broken(row string, list []string) {
	c.r.put(row, "%s", c.sorts(list))
	c.r.list(row, list)
}

// day notes the alerts that come while something happens in production.
func (c *course) day(row string, f func() error) error {
	list, err := c.during(f)
	c.r.put("alerts: "+row, "%s", c.alertSorts(list))
	c.r.list("alerts: "+row, texts(list))
	if err != nil {
		return fmt.Errorf("%s: %w", row, err)
	}
	return nil
}

// learned lets the shop work, with what happens in a cluster meanwhile, and compares the graph with the true one.
func (c *course) learned(ctx, traffic context.Context, learn time.Duration) error {
	w, r := c.testbed, c.r
	began, before := time.Now(), w.cost()
	w.begin(traffic, learn)
	sleep(ctx, learn/4)
	var ran []*pod
	for _, name := range jobs {
		p, err := w.scale(ctx, w.g.Service(name))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		ran = append(ran, p)
	}
	if err := w.replace(ctx, c.svc(0), c.svc(2)); err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	if _, err := w.scale(ctx, c.svc(1)); err != nil {
		return fmt.Errorf("scale: %w", err)
	}
	sleep(ctx, 6*time.Second)
	if err := w.end(ctx, ran...); err != nil {
		return err
	}
	heir, err := w.reuse(ctx, c.svc(3), w.g.Service(w.g.store().To))
	if err != nil {
		return fmt.Errorf("address reuse: %w", err)
	}
	go func() { c.back <- w.reachable(ctx, heir) }()
	sleep(ctx, learn-time.Since(began))
	took, after := time.Since(began), w.cost()
	r.put("daemon while learning", "%d MiB, %.1f%% CPU, %.0f conn/s", after.rss,
		100*(after.cpu-before.cpu).Seconds()/took.Seconds(), float64(w.stats.calls)/took.Seconds())
	found, err := w.compare()
	if err != nil {
		return err
	}
	r.put("edges learned / had traffic", "%d / %d", len(found.found), len(found.true))
	r.put("edges learned, not true", "%d", len(found.wrong))
	r.list("not learned", slices.DeleteFunc(slices.Clone(found.true), func(s string) bool { return slices.Contains(found.found, s) }))
	r.list("learned, not true", found.wrong)
	quiet, _ := w.alerts(0)
	c.quiet = len(quiet)
	r.put("alerts while learning", "%d", c.quiet)
	r.list("alerts while learning", texts(quiet))
	return nil
}

// written generates the policies and asks them about every pair of services.
func (c *course) written() error {
	w, r := c.testbed, c.r
	at := time.Now()
	policies, lines, comments, _, err := w.generate("policies")
	if err != nil {
		return err
	}
	c.policies = policies
	r.put("policy: lines (comments)", "%d (%d), %.1f s", lines, comments, time.Since(at).Seconds())
	answers, err := w.answers()
	if err != nil {
		return err
	}
	r.put("questions", "%d", len(answers))
	m, err := w.matrix(policies)
	if err != nil {
		return err
	}
	r.put("pairs allowed: true + not true, of all", "%d + %d, of %d", m.allowed-m.over, m.over, m.all)
	r.put("services that may call anywhere outside / that call outside", "%d / %d", m.toWorld, m.calls)
	r.put("services open to the outside on any port", "%d", m.fromWorld)
	r.list("true, seen, denied by the files", m.cut)
	if published := filepath.Join(w.g.dir, "published-policies.yaml"); exists(published) {
		m, err := w.matrix(published)
		if err != nil {
			return err
		}
		r.put("the same, policies published by people", "%d + %d, of %d; %d true ones cut; %d call anywhere", m.allowed-m.over, m.over, m.all, len(m.cut), m.toWorld)
	}
	return nil
}

// waits leaves the lab up until Ctrl-C, where that was asked for.
func (c *course) waits(ctx context.Context, keep bool) error {
	if keep {
		fmt.Fprintf(os.Stderr, "lab %s is up; Ctrl-C ends it\n", c.name)
		<-ctx.Done()
	}
	return nil
}

// poisoned has an attacker call around while the shop is learned, and asks what policy would then allow.
func (c *course) poisoned() error {
	w, r := c.testbed, c.r
	bad := w.poison(w.of(c.svc(len(c.callers) - 1))[0])
	time.Sleep(2 * time.Second)
	poisoned, _, _, reviews, err := w.generate("poisoned")
	if err != nil {
		return err
	}
	answers, err := w.ask(poisoned, bad)
	if err != nil {
		return err
	}
	allowed := 0
	for _, a := range answers {
		if a.Verdict == "allow" {
			allowed++
		}
	}
	r.put("attacker while learning: tried, then allowed (REVIEW)", "%d, %d (%d)", len(bad), allowed, reviews)
	received, _ := w.alerts(c.quiet)
	r.put("alerts about that attacker", "%d", len(received))
	r.list("alerts about that attacker", texts(received))
	return nil
}

// enforced goes through mode alert to mode enforce.
func (c *course) enforced() error {
	w, r := c.testbed, c.r
	r.put("address used again: reachable after", "%s", <-c.back)
	list, err := w.during(func() error {
		if _, err := w.cli("policy", "apply", "-f", c.policies, "--mode", "alert", "--yes"); err != nil {
			return err
		}
		w.check(w.edges(true))
		return nil
	})
	if err != nil {
		return err
	}
	r.put("false alarms in mode alert", "%s", w.alertSorts(list))
	r.list("false alarms in mode alert", texts(list))
	if _, err := w.cli("mode", "--all", "enforce", "--yes"); err != nil {
		return err
	}
	if err := c.restrictLookups(); err != nil {
		return err
	}
	c.broken("true edges broken by enforce", w.check(w.edges(true)))
	return nil
}

// restrictLookups tries the learned lists of DNS names and activates them, so that all later figures include them.
func (c *course) restrictLookups() error {
	for range 2 {
		_, _ = c.testbed.cli("protect", "-A", "--lookups", "--yes") // it fails while steps remain; the result is counted below
	}
	out, err := c.testbed.cli("policy", "get", "-o", "json")
	c.r.put("services with a list of lookups", "%d", strings.Count(out, " lookups:"))
	return err
}

// restarted rolls out every service again, and scales three out.
func (c *course) restarted(ctx context.Context) error {
	w := c.testbed
	if err := c.day("restart of everything", func() error {
		return w.replace(ctx, slices.DeleteFunc(slices.Clone(w.g.Services), func(s *Service) bool { return slices.Contains(jobs, s.Name) })...)
	}); err != nil {
		return err
	}
	c.broken("broken from and to fresh pods", w.check(w.edges(true)))
	return c.day("scale-out of 3 services", func() error {
		for i := range 3 {
			if _, err := w.scale(ctx, c.svc(i)); err != nil {
				return err
			}
		}
		return nil
	})
}

// jobsAgain runs the jobs that were learned.
func (c *course) jobsAgain(ctx context.Context) error {
	for _, name := range jobs {
		if err := c.day(name+", as learned", func() error {
			p, err := c.scale(ctx, c.g.Service(name))
			if err != nil {
				return err
			}
			c.broken(name+": edges broken", c.check(c.g.of(name)))
			return c.end(ctx, p)
		}); err != nil {
			return err
		}
	}
	return nil
}

// upgraded brings a new version with new edges, and restarts the daemon.
func (c *course) upgraded(ctx context.Context) error {
	w := c.testbed
	if err := c.day("new version with 3 new edges", func() error {
		if err := w.replace(ctx, c.svc(1)); err != nil {
			return err
		}
		for range 3 {
			for _, p := range w.of(c.svc(1)) {
				for _, to := range first3(w.unrelated(c.svc(1).Name)) {
					knock(p, "TCP", to.door())
				}
			}
		}
		return nil
	}); err != nil {
		return err
	}
	if err := c.day("daemon restarted", func() error {
		if err := w.lab.StopDaemon(node); err != nil {
			return err
		}
		sleep(ctx, 2*time.Second)
		return w.lab.StartDaemon(ctx, node)
	}); err != nil {
		return err
	}
	c.broken("broken after the daemon's restart", w.check(w.edges(true)))
	return nil
}

// rare calls the true edges that were silent while the shop was learned.
func (c *course) rare() error {
	const row = "true edges not seen in time: broken / of"
	list, err := c.during(func() error {
		c.broken(row, c.check(c.edges(false)))
		return nil
	})
	c.r.values[row] += fmt.Sprintf(" / %d", len(c.edges(false)))
	c.r.put("alerts: those edges", "%s", c.alertSorts(list))
	c.r.list("alerts: those edges", texts(list))
	return err
}

func (c *course) attacked(ctx context.Context) error {
	reported, details, err := c.attacks(ctx)
	for _, name := range slices.Sorted(maps.Keys(reported)) {
		c.r.put(name, "%s", reported[name])
	}
	c.r.list("attacks", details)
	end := c.cost()
	c.r.put("daemon in the end (peak)", "%d (%d) MiB", end.rss, end.peak)
	return err
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// reuse ends a pod of one service, and gives its address to a new pod of another at once.
func (w *testbed) reuse(ctx context.Context, from, to *Service) (*pod, error) {
	old := w.of(from)[0]
	if err := w.end(ctx, old); err != nil {
		return nil, err
	}
	heir := w.newPod(to, w.of(to)[0].hash)
	heir.ip = old.ip
	return heir, w.start(ctx, heir)
}

// reachable says when the node reaches a pod.
func (w *testbed) reachable(ctx context.Context, p *pod) string {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	if wait.Every(ctx, 200*time.Millisecond, func() error { return once(w.nodeNS, "", "TCP", p.door()) }) != nil {
		return "not in 90 s"
	}
	return fmt.Sprintf("%.1f s", time.Since(began).Seconds())
}
