package story

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// loseNarrowed is the part of law 16 that the advice for a loss blocks no call. The turn ends with the state before it.
func (p *player) loseNarrowed(args []string) {
	c := p.prepareLoss()
	if c == nil {
		return
	}

	var alerts []lossAlert
	var passed map[call]bool
	var lowered bool
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		restoreModes := c.lowerModes(args[0])
		defer restoreModes()
		p.settle()
		during := p.observe(t.before)
		if lowered = opens(t.before, during); !lowered {
			return
		}

		defer c.editRules(args[0], func(string, []any) []any { return nil })()
		p.settle()
		narrowed := p.observe(during) // a service whose policy carries its mode is still enforced
		poll(patience, func() bool { alerts = p.terminal.highLossAlerts(); return len(alerts) > 0 })
		remedies := p.followLossAdvice(c, alerts)

		p.settle()
		worked := func(x call) bool {
			return p.observed[x] && t.before.verdicts[x].passes == yes && narrowed.verdicts[x].passes == yes
		}
		passed = p.send(filter(p.calls(), worked), p.observe(narrowed))
		for _, remedy := range slices.Backward(remedies) {
			for _, number := range slices.Backward(remedy.changes()) {
				p.executeNoted("undo", fmt.Sprint(number), "--yes")
			}
		}
	})
	p.past[len(p.past)-1].diverged = true
	if !lowered {
		return
	}

	p.checkLaw(16, func(k *checker) {
		k.require(t, "one-alert", len(alerts) == 1, "got the alerts %+v, want one", alerts)
		for _, x := range sortedCalls(passed) {
			k.require(t, "remedy-blocks-nothing", passed[x], "%v is blocked after %q", x, alerts[0].Advice)
		}
		k.require(t, "alert-ends", poll(patience, func() bool { return len(p.terminal.highLossAlerts()) == 0 }), "%q is still open", alerts[0].Reason)
	})
}

// lowerModes replaces each mode enforce on the Namespace of a project by alert.
func (c *cluster) lowerModes(project string) (revert func()) {
	all := c.api.list("v1", "Namespace")
	o := all[slices.IndexFunc(all, func(o object) bool { return metadataOf(o)["name"] == project })]
	write := func(mode string) {
		patch := object{}
		for _, field := range []string{"labels", "annotations"} {
			values, _ := metadataOf(o)[field].(object)
			modes := object{}
			for key, value := range values {
				if strings.Contains(key, "bulkhead.dev/") && value == "enforce" {
					modes[key] = mode
				}
			}
			patch[field] = modes
		}
		c.api.mergePatch(o, toJSON(object{"metadata": patch}))
	}
	write("alert")
	return func() { write("enforce") }
}

// replaceWeaker is the part of law 16 that the replacement of a weaker pod is no loss, while the deletion of the other pod's
// policy is one. The service must have two pods and no policy.
func (p *player) replaceWeaker(args []string) {
	c, s := p.prepareLoss(), p.service(args[0])
	if c == nil || s == nil || len(s.pods) != 2 {
		return
	}

	// The policy isolates the pod, but allows the ports of the story, so that no verdict depends on the pod.
	const roleLabel = "shard-id"
	strict := object{
		"apiVersion": "bulkhead.dev/v1alpha1", "kind": "Policy", "metadata": object{"name": "strict", "namespace": s.project},
		"spec": object{
			"podSelector": object{"matchLabels": object{roleLabel: "last"}}, "policyTypes": []string{"Ingress"},
			"ingress": []object{{"ports": []object{{"protocol": "TCP"}, {"protocol": "UDP"}}}},
		},
	}
	var afterReplacement []alert
	var afterDeletion []lossAlert
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		c.api.mergePatch(podObject(s.pods[1]), toJSON(object{"metadata": object{"labels": object{roleLabel: "last"}}}))
		c.api.put(strict)
		p.settle()
		time.Sleep(newServiceDelay)

		p.stopPods(s, 1)
		time.Sleep(newServiceDelay)
		must(p.startPod(s))
		time.Sleep(unprotectedDelay)
		afterReplacement = filter(p.terminal.alerts(), func(a alert) bool { return a.Kind == "unprotected" })

		c.api.remove(strict)
		poll(patience, func() bool { afterDeletion = p.terminal.highLossAlerts(); return len(afterDeletion) > 0 })
		for _, a := range afterDeletion {
			p.executeNoted("alerts", "ack", a.ID)
		}
	})

	p.checkLaw(16, func(k *checker) {
		k.require(t, "replacement-is-no-loss", len(afterReplacement) == 0, "got the alerts %+v, want none", afterReplacement)
		k.require(t, "one-alert", len(afterDeletion) == 1, "got the alerts %+v, want one", afterDeletion)
	})
}
