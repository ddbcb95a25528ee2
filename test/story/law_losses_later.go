package story

import (
	"slices"
	"time"
)

// checkDelay is above the documented interval at which the daemon compares the protection of services.
const checkDelay = 6 * time.Second

// ownPolicy divides the policies of a service's project into the one that has its name, if any, and the others.
func (c *cluster) ownPolicy(s *service) (own, others []object) {
	all, isOwn := c.policiesOf(s.project), func(o object) bool { return metadataOf(o)["name"] == s.name }
	return filter(all, isOwn), slices.DeleteFunc(slices.Clone(all), isOwn)
}

// opens reports whether a later matrix lets a call pass that an earlier one has blocked.
func opens(before, later matrix) bool {
	return slices.ContainsFunc(before.changed(later), func(x call) bool {
		return before.verdicts[x].passes == no && later.verdicts[x].passes == yes
	})
}

// loseThenDelete is the part of law 16 that the undos of an alert do not enforce what a command has narrowed during the loss.
func (p *player) loseThenDelete(args []string) {
	c, s := p.prepareLoss(), p.service(args[0])
	if c == nil || s == nil {
		return
	}
	own, others := c.ownPolicy(s)
	if len(own) != 1 {
		return
	}
	time.Sleep(unprotectedDelay) // recent edits count as a part of the loss, and can rule out the undo by themselves

	var isOpened bool
	var alerts []lossAlert
	var blocked []call
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		defer c.createAgain(slices.Concat(own, others))
		for _, o := range others {
			c.api.remove(o)
		}
		p.settle()
		during := p.observe(t.before)
		if isOpened = opens(t.before, during); !isOpened {
			return
		}

		poll(patience, func() bool { alerts = p.terminal.highLossAlerts(); return len(alerts) > 0 })
		p.note("  # alerts: %v", alerts)
		p.executeNoted("policy", "delete", args[0], "--yes")
		time.Sleep(checkDelay)
		during = p.observe(during)
		worked := filter(p.calls(), func(x call) bool {
			return p.observed[x] && t.before.verdicts[x].passes == yes && during.verdicts[x].passes == yes
		})
		alerts = p.terminal.highLossAlerts()
		p.note("  # alerts: %v", alerts)
		_, blocked = p.followUndos(alerts, worked, during)
	})
	p.past[len(p.past)-1].diverged = true
	if !isOpened {
		return
	}

	p.checkLaw(16, func(k *checker) {
		k.require(t, "one-alert", len(alerts) == 1, "got the alerts %v, want one", alerts)
		k.require(t, "remedy-blocks-nothing", len(blocked) == 0, "%v are blocked during the advice of %v", blocked, alerts)
		k.require(t, "alert-ends", poll(patience, func() bool { return len(p.terminal.highLossAlerts()) == 0 }), "%v is still open", alerts)
	})
}

// loseThenDeploy is the part of law 16 that no suggested undo cuts off a service that was deployed during the loss.
func (p *player) loseThenDeploy(args []string) {
	c := p.prepareLoss()
	if c == nil {
		return
	}
	policies, s := c.policiesOf(args[0]), newService(args[0]+"/newcomer", []string{"tier=front"})
	s.host = p.terminal
	time.Sleep(unprotectedDelay) // see loseThenDelete

	var isOpened bool
	var alerts []lossAlert
	var early, late []*command // the undos while it runs, and afterwards
	var blocked []call
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		defer c.createAgain(policies)
		for _, o := range policies {
			c.api.remove(o)
		}
		p.settle()
		if isOpened = opens(t.before, p.observe(t.before)); !isOpened {
			return
		}

		p.services = append(p.services, s)
		must(p.startPod(s))
		p.settle()
		during := p.observe(t.before)
		worked := filter(p.calls(), func(x call) bool { // the other services may block it again
			return x.server == s.id && !isService(x.client) && during.verdicts[x].passes == yes
		})
		time.Sleep(checkDelay)
		poll(patience, func() bool { alerts = p.terminal.highLossAlerts(); return len(alerts) > 0 })
		p.note("  # alerts: %v", alerts)
		early, blocked = p.followUndos(alerts, worked, during)

		p.stopPods(s, 0)
		p.services = p.services[:len(p.services)-1]
		p.settle()
		if len(early) == 0 {
			time.Sleep(checkDelay)
			late, _ = p.followUndos(p.terminal.highLossAlerts(), nil, p.observe(t.before))
		}
	})
	p.past[len(p.past)-1].diverged = true

	p.checkLaw(16, func(k *checker) {
		if slices.Contains(args, "undone") {
			k.require(t, "remedy-is-undo", len(late) > 0, "got the alerts %v, want an undo only once %s has ended", alerts, s.id)
		}
		if !isOpened {
			return
		}
		k.require(t, "one-alert", len(alerts) == 1, "got the alerts %v, want one", alerts)
		k.require(t, "remedy-blocks-nothing", len(blocked) == 0, "%v are blocked during the advice of %v", blocked, alerts)
		k.require(t, "alert-ends", poll(patience, func() bool { return len(p.terminal.highLossAlerts()) == 0 }), "%v is still open", alerts)
	})
}

// loseJob is the part of law 16 that a job gets an alert although it ends before that is due.
func (p *player) loseJob(args []string) {
	c, job := p.prepareLoss(), p.service(args[0])
	if c == nil || job == nil || !job.job || len(job.pods) != 1 {
		return
	}
	own, _ := c.ownPolicy(job)
	time.Sleep(unprotectedDelay) // no undo restores what the job has hardly run with

	var isOpened bool
	var alerts []lossAlert
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		p.stopPods(job, 0)
		defer func() { must(p.startPod(job)) }()
		time.Sleep(checkDelay)
		for _, o := range own {
			c.api.remove(o)
		}
		time.Sleep(unprotectedDelay) // an earlier run may belong to the deletion of the job

		must(p.startPod(job))
		ends := time.Now().Add(checkDelay)
		p.settle()
		isOpened = opens(t.before, p.observe(t.before))
		time.Sleep(time.Until(ends))
		p.stopPods(job, 0)

		if isOpened {
			poll(patience, func() bool { alerts = p.terminal.highLossAlerts(); return len(alerts) > 0 })
			p.followUndos(alerts, nil, p.observe(t.before))
		}
		c.createAgain(own)
	})
	p.past[len(p.past)-1].diverged = true
	if !isOpened {
		return
	}

	p.checkLaw(16, func(k *checker) {
		k.require(t, "one-alert", len(alerts) == 1, "got the alerts %v, want one", alerts)
		k.require(t, "remedy-restores", t.before.same(t.after), "%v differ after the advice of %v", t.before.changed(t.after), alerts)
		k.require(t, "alert-ends", poll(patience, func() bool { return len(p.terminal.highLossAlerts()) == 0 }), "%v is still open", alerts)
	})
}

// loseExemption is the part of law 16 that a deleted service may return with its wide rule. The service must be isolated.
func (p *player) loseExemption(args []string) {
	c, s := p.prepareLoss(), p.service(args[0])
	if c == nil || s == nil || len(s.pods) != 1 {
		return
	}
	wide := object{
		"apiVersion": "bulkhead.dev/v1alpha1", "kind": "Policy", "metadata": object{"name": "exemption", "namespace": s.project},
		"spec": object{"podSelector": object{"matchLabels": object{"app": s.app}}, "ingress": []object{{}}},
	}

	var first, afterReturn []lossAlert
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		c.api.put(wide)
		poll(patience, func() bool { first = p.terminal.highLossAlerts(); return len(first) > 0 })
		for _, a := range first {
			p.executeNoted("alerts", "ack", a.ID)
		}
		time.Sleep(checkDelay)

		put, start := func() { c.api.put(wide) }, func() { must(p.startPod(s)) }
		for _, install := range [][]func(){{put, start}, {start, put}} {
			c.api.remove(wide)
			p.settle()
			p.stopPods(s, 0)
			time.Sleep(checkDelay)

			for _, step := range install {
				step()
			}
			time.Sleep(unprotectedDelay)
			afterReturn = append(afterReturn, p.terminal.highLossAlerts()...)
		}

		c.api.remove(wide)
		p.settle()
		metadataOf(wide)["name"] = "renamed-exemption"
		put()
		time.Sleep(unprotectedDelay)
		afterReturn = append(afterReturn, p.terminal.highLossAlerts()...)
		c.api.remove(wide)
	})
	p.past[len(p.past)-1].diverged = true

	p.checkLaw(16, func(k *checker) {
		k.require(t, "one-alert", len(first) == 1, "got the alerts %v, want one", first)
		k.require(t, "return-is-no-loss", len(afterReturn) == 0, "got the alerts %v, want none", afterReturn)
	})
}
