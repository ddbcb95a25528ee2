package story

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"
)

// maxInTurn limits the policies that loseInTurn deletes, so that all their losses begin soon enough to share an alert.
const maxInTurn = 8

// loseInTurn is the part of law 16 that no call breaks between the undos of an alert, and that they also restore a job that has
// no pod. If the alert suggests something else, the other tool creates the policies again.
func (p *player) loseInTurn(args []string) {
	c := p.prepareLoss()
	if c == nil {
		return
	}
	policies := c.policiesOf(args[0])
	if len(policies) > maxInTurn {
		return
	}
	if args[1] == "backward" {
		slices.Reverse(policies)
	}
	jobs := filter(p.running(), func(s *service) bool { return s.project == args[0] && s.job && len(s.pods) == 1 })
	time.Sleep(newServiceDelay)

	var opened, worked, blocked []call
	var alerts []lossAlert
	var remedies []*command
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		for _, job := range jobs {
			p.stopPods(job, 0)
			defer func() { must(p.startPod(job)) }()
		}
		for _, o := range policies {
			c.api.remove(o)
			time.Sleep(time.Second) // edits within half a second count as one change
		}
		p.settle()
		during := p.observe(t.before)
		passesNow := func(x call) bool { return during.verdicts[x].passes == yes }
		opened = filter(p.calls(), func(x call) bool { return t.before.verdicts[x].passes == no && passesNow(x) })
		worked = filter(p.calls(), func(x call) bool { return p.observed[x] && t.before.verdicts[x].passes == yes && passesNow(x) })

		if len(opened) > 0 {
			poll(patience, func() bool { alerts = p.terminal.highLossAlerts(); return len(alerts) > 0 })
		}
		if remedies, blocked = p.followUndos(alerts, worked, during); len(remedies) == 0 {
			c.createAgain(policies)
		}
	})
	p.past[len(p.past)-1].diverged = true

	p.checkLaw(16, func(k *checker) {
		if slices.Contains(args, "undone") {
			k.require(t, "remedy-is-undo", len(remedies) > 1, "got the alerts %+v, want one with several undos", alerts)
			k.require(t, "remedy-meets-calls", len(worked) > 0, "no learned call passes during the loss")
		}
		if len(opened) == 0 {
			return
		}
		k.require(t, "one-alert", len(alerts) == 1, "%v pass now; got the alerts %+v, want one", opened, alerts)
		for _, c := range remedies {
			k.require(t, "remedy-runs", c.code == 0, "got %s", c.outcome())
		}
		k.require(t, "remedy-blocks-nothing", len(blocked) == 0, "%v are blocked during %q", blocked, alerts[0].Advice)
		k.require(t, "remedy-restores", t.before.same(t.after), "%v differ after %q", t.before.changed(t.after), alerts[0].Advice)
		k.require(t, "alert-ends", poll(patience, func() bool { return len(p.terminal.highLossAlerts()) == 0 }), "%q is still open", alerts[0].Reason)
	})
}

// followUndos runs the commands of a single alert if all are undos, and returns which of some calls are blocked after any of them.
func (p *player) followUndos(alerts []lossAlert, worked []call, during matrix) (remedies []*command, blocked []call) {
	if len(alerts) != 1 || slices.ContainsFunc(alerts[0].Details.Advice, func(x advice) bool { return x.Purpose != "undo" }) {
		return nil, nil
	}
	p.note("  # alert: %s", alerts[0].Reason)
	for _, x := range alerts[0].Details.Advice {
		remedies = append(remedies, p.executeNoted(append(argumentsOf(x.Command), "--yes")...))
		p.settle()
		passed := p.send(worked, p.observe(during))
		blocked = append(blocked, filter(worked, func(x call) bool { return !passed[x] })...)
	}
	return remedies, blocked
}

// policiesOf returns the policies of a project, sorted by name.
func (c *cluster) policiesOf(project string) (list []object) {
	for _, kind := range policyTypes {
		list = append(list, filter(c.api.list(kind[0], kind[1]), func(o object) bool { return metadataOf(o)["namespace"] == project })...)
	}
	slices.SortStableFunc(list, func(a, b object) int {
		return cmp.Compare(fmt.Sprint(metadataOf(a)["name"]), fmt.Sprint(metadataOf(b)["name"]))
	})
	return list
}

// createAgain creates those of some policies that are deleted as they were.
func (c *cluster) createAgain(objects []object) {
	for _, o := range objects {
		if slices.ContainsFunc(c.policiesOf(fmt.Sprint(metadataOf(o)["namespace"])), func(x object) bool { return pathOf(x) == pathOf(o) }) {
			continue
		}
		delete(metadataOf(o), "resourceVersion")
		delete(metadataOf(o), "uid")
		must(c.api.do(http.MethodPost, path.Dir(pathOf(o)), o, nil))
	}
}
