package story

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

func init() {
	// Another tool removes a part of a project's protection in Kubernetes, and the user follows the alert.
	actions["lose"] = &action{name: "lose", args: "PROJECT label|annotation|policy|namespace|pod-label|commit|wide-rule", take: (*player).lose}

	// A project gets the object of its first Deployment, which the pods of a story otherwise lack.
	actions["create-deployment"] = &action{name: "create-deployment", args: "PROJECT", take: (*player).createDeployment}

	// Another tool lowers the mode, and narrows the policies too.
	actions["lose-narrowed"] = &action{name: "lose-narrowed", args: "PROJECT", take: (*player).loseNarrowed}

	// Another tool deletes the policies of a project in separate changes, while its jobs have no pod.
	actions["lose-in-turn"] = &action{name: "lose-in-turn", args: "PROJECT forward|backward [undone]", take: (*player).loseInTurn}

	// Another tool deletes the other policies of a project, and during the alert a command deletes that of a service.
	actions["lose-then-delete"] = &action{name: "lose-then-delete", args: "SERVICE", take: (*player).loseThenDelete}

	// Another tool deletes the policies of a project, and a new service runs there for a part of the alert.
	actions["lose-then-deploy"] = &action{name: "lose-then-deploy", args: "PROJECT [undone]", take: (*player).loseThenDeploy}

	// Another tool deletes the policy of a job that has no pod, and the next run is short.
	actions["lose-job"] = &action{name: "lose-job", args: "SERVICE", take: (*player).loseJob}

	// A service is exempt by a wide rule. Another tool deletes that just before the pods, and later installs both again. Then it
	// renames the rule.
	actions["lose-exemption"] = &action{name: "lose-exemption", args: "SERVICE", take: (*player).loseExemption}

	// One pod of a service has a stricter policy, and runs alone while the other is replaced. Then it loses that policy.
	actions["replace-weaker"] = &action{name: "replace-weaker", args: "SERVICE", take: (*player).replaceWeaker}
}

// losses sometimes draws removals of protection. It has dice of its own, so that it changes no other draw.
func (g *generator) losses(d dice) []string {
	if !g.kubernetes || g.team || g.folder {
		return nil
	}
	var steps []string
	for range d.IntN(3) {
		g.met("lose")
		steps = append(steps, "lose "+projects[0]+" "+d.pick("label", "annotation", "annotation", "policy", "policy", "namespace", "pod-label", "wide-rule"))
	}
	if d.IntN(4) == 0 {
		g.met("lose-narrowed")
		steps = append(steps, "lose-narrowed "+projects[0])
	}
	if d.IntN(3) == 0 {
		g.met("lose-in-turn")
		steps = append(steps, "lose-in-turn "+projects[0]+" "+d.pick("forward", "backward"))
	}
	if own := filter(g.running(), func(s *service) bool { return s.project == projects[0] }); len(own) > 0 && d.IntN(3) == 0 {
		s, name := own[d.IntN(len(own))], "lose-then-delete"
		if s.job {
			name = "lose-job"
		}
		g.met(name)
		steps = append(steps, name+" "+s.project+"/"+s.name)
	}
	if d.IntN(4) == 0 {
		g.met("lose-then-deploy")
		steps = append(steps, "lose-then-deploy "+projects[0])
	}
	return steps
}

// A lossAlert is an open alert of the kind unprotected.
type lossAlert struct {
	ID, Reason, Severity, Advice string
	Details                      struct {
		Acked  string
		Advice []advice
	}
}

func (a lossAlert) String() string { return a.Reason + "; " + a.Advice }

func (h *host) lossAlerts() (open []lossAlert) {
	for _, a := range h.alerts() {
		var loss lossAlert
		if must(json.Unmarshal([]byte(a.text), &loss)); a.Kind == "unprotected" && loss.Details.Acked == "" {
			open = append(open, loss)
		}
	}
	return open
}

// newServiceDelay is above the documented time until the daemon knows the protection of a new service.
const newServiceDelay = 6 * time.Second

// highLossAlerts omits the alerts about new services, which have another cause.
func (h *host) highLossAlerts() []lossAlert {
	return filter(h.lossAlerts(), func(a lossAlert) bool { return a.Severity == "high" })
}

// prepareLoss returns the cluster, or nil if the story cannot have a loss now.
func (p *player) prepareLoss() *cluster {
	c, isCluster := p.engine.(*cluster)
	if !isCluster || p.team || p.folder || p.partitioned || len(p.terminal.lossAlerts()) > 0 {
		return nil
	}

	// Edits within half a second count as one change, and the undo of this one must not include the previous command.
	time.Sleep(time.Second - time.Since(p.lastTurn))
	p.flight.close() // the other tool edits policies in no safe order, which may end the open connections
	return c
}

// lose is law 16. The removal and its repair are one turn, so the other laws require that the matrix is restored.
func (p *player) lose(args []string) {
	c := p.prepareLoss()
	if c == nil {
		return
	}
	if args[1] == "pod-label" {
		// A real Deployment precedes its pods. The daemon reads a later one only after it has recognized the recent commands.
		if c.createFirstDeployment(args[0]) {
			time.Sleep(unprotectedDelay)
		}
		time.Sleep(newServiceDelay)
	}

	var opened []call
	var alerts []lossAlert
	var remedies []*command
	t := p.turn("lose", func(t *turn) {
		t.rewrites = true
		revert := func() {}
		switch args[1] {
		case "commit":
			revert = c.commitWrongSelectors(args[0])
		case "wide-rule":
			revert = c.allowEveryPod(args[0])
		default:
			c.removeProtection(args[0], args[1])
		}
		p.settle()
		during := p.observe(t.before)
		opened = filter(t.before.changed(during), func(x call) bool { return t.before.verdicts[x].passes == no && during.verdicts[x].passes == yes })
		if len(opened) == 0 {
			revert()
			if args[1] == "pod-label" { // no advice will restore it, and later steps rely on the labels that they deploy
				c.labelFirstDeployment(args[0], "")
			}
			return
		}

		poll(patience, func() bool { alerts = p.terminal.highLossAlerts(); return len(alerts) > 0 })
		if len(alerts) == 1 && strings.Contains(alerts[0].Advice, "is managed by Helm") {
			revert()
		}
		remedies = p.followLossAdvice(c, alerts)

		// If the mode would have blocked pods with the wrong labels, the alert suggests it once they have the right ones.
		if len(alerts) == 1 && len(remedies) == 0 {
			var next []lossAlert
			poll(patience, func() bool {
				next = p.terminal.highLossAlerts()
				return len(next) == 0 || !slices.ContainsFunc(next[0].Details.Advice, isRelabel)
			})
			remedies = p.followLossAdvice(c, next)
		}
	})
	p.past[len(p.past)-1].diverged = true // neither matrix of the turn has the verdicts during the loss
	if len(opened) == 0 {
		return
	}

	p.checkLaw(16, func(k *checker) {
		k.require(t, "one-alert", len(alerts) == 1, "%v pass now; got the alerts %+v, want one", opened, alerts)
		for _, c := range remedies {
			k.require(t, "remedy-runs", c.code == 0, "got %s", c.outcome())
		}
		k.require(t, "remedy-restores", t.before.same(t.after), "%v differ after the advice of %q", t.before.changed(t.after), alerts[0].Reason)
		k.require(t, "alert-ends", poll(patience, func() bool { return len(p.terminal.highLossAlerts()) == 0 }), "%q is still open", alerts[0].Reason)
	})
}

func isRelabel(x advice) bool { return x.Purpose == "relabel" }

// followLossAdvice runs the commands of some alerts, and returns those of Bulkhead.
func (p *player) followLossAdvice(c *cluster, alerts []lossAlert) (remedies []*command) {
	for _, a := range alerts {
		p.note("  # alert: %s", a.Reason)
		for _, x := range a.Details.Advice {
			if isRelabel(x) {
				p.note("$ %s", x.Command)
				c.patchAsAdvised(x.Command)
				continue
			}
			arguments := argumentsOf(x.Command)
			if x.Purpose != "inspect" {
				arguments = append(arguments, "--yes")
			}
			remedies = append(remedies, p.executeNoted(arguments...))
		}
	}
	return remedies
}

// removeProtection removes one kind of setting from a namespace. The server has no controller that could delete the
// namespace itself, so that is imitated by removing all three.
func (c *cluster) removeProtection(project, what string) {
	if what == "pod-label" {
		c.labelFirstDeployment(project, "-renamed")
		return
	}

	removes := func(kind string) bool { return what == kind || what == "namespace" }
	if removes("policy") {
		for _, o := range c.policiesOf(project) {
			c.api.remove(o)
		}
	}

	all := c.api.list("v1", "Namespace")
	o := all[slices.IndexFunc(all, func(o object) bool { return metadataOf(o)["name"] == project })]
	for _, kind := range filter([]string{"label", "annotation"}, removes) {
		values, _ := metadataOf(o)[kind+"s"].(object)
		maps.DeleteFunc(values, func(key string, _ any) bool { return strings.Contains(key, "bulkhead.dev/") })
	}
	must(c.api.do(http.MethodPut, pathOf(o), o, nil))
}

// commitWrongSelectors lets Helm adopt the policies of a project and mistype their selectors. revert restores the objects.
func (c *cluster) commitWrongSelectors(project string) (revert func()) {
	commit := func(release, typo any) {
		for _, o := range c.policiesOf(project) {
			c.api.mergePatch(o, toJSON(object{
				"metadata": object{"annotations": object{"meta.helm.sh/release-name": release}},
				"spec":     object{"podSelector": object{"matchLabels": object{"typo": typo}}},
			}))
		}
	}
	commit(project, "true")
	return func() { commit(nil, nil) }
}

// allowEveryPod adds a rule for all ports and every pod to each isolated direction in a project. revert restores the rules.
func (c *cluster) allowEveryPod(project string) (revert func()) {
	return c.editRules(project, func(peers string, rules []any) []any {
		return append(slices.Clip(rules), object{peers: []object{{"namespaceSelector": object{}}}})
	})
}

// editRules replaces the rules of each isolated direction in a project. peers is the name of that field of a rule.
func (c *cluster) editRules(project string, edit func(peers string, rules []any) []any) (revert func()) {
	var reverts []func()
	for _, o := range c.policiesOf(project) {
		spec, _ := o["spec"].(object)
		types, _ := spec["policyTypes"].([]any)
		before, after := object{}, object{}
		for direction, peers := range map[string]string{"Ingress": "from", "Egress": "to"} {
			if field := strings.ToLower(direction); slices.Contains(types, any(direction)) {
				rules, _ := spec[field].([]any)
				before[field], after[field] = rules, edit(peers, rules)
			}
		}
		c.api.mergePatch(o, toJSON(object{"spec": after}))
		reverts = append(reverts, func() { c.api.mergePatch(o, toJSON(object{"spec": before})) })
	}
	return func() {
		for _, revert := range reverts {
			revert()
		}
	}
}

func (p *player) createDeployment(args []string) {
	if c, isCluster := p.engine.(*cluster); isCluster {
		c.createFirstDeployment(args[0])
	}
}

// createFirstDeployment reports whether the first Deployment of a project had no object yet.
func (c *cluster) createFirstDeployment(project string) (isNew bool) {
	s := c.firstDeployment(project)
	isNew = s != nil && !slices.ContainsFunc(c.api.list("apps/v1", "Deployment"), func(o object) bool {
		return metadataOf(o)["namespace"] == project && metadataOf(o)["name"] == s.name
	})
	c.labelFirstDeployment(project, "")
	return isNew
}

func (c *cluster) firstDeployment(project string) *service {
	return find(c.w.running(), func(s *service) bool { return s.project == project && !s.job && !s.stateful })
}

// labelFirstDeployment rolls out the first Deployment of a project with a suffix to its label app, which policies select.
func (c *cluster) labelFirstDeployment(project, suffix string) {
	s := c.firstDeployment(project)
	if s == nil {
		return
	}
	o := deploymentOf(s) // its version is a new label, which makes the daemon read the template
	o["spec"] = object{
		"selector": object{"matchLabels": object{"tier": s.tier}},
		"template": object{
			"metadata": object{"labels": object{"app": s.app + suffix, "tier": s.tier, "app.kubernetes.io/version": "1"}},
			"spec":     object{"containers": []object{{"name": "main", "image": "main"}}},
		},
	}
	c.api.put(o)
	c.followTemplate(s)
}

func deploymentOf(s *service) object {
	return object{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": object{"name": s.name, "namespace": s.project}}
}

// patchAsAdvised sends the request of a kubectl command that patches a Deployment.
func (c *cluster) patchAsAdvised(line string) {
	var namespace, name, patch string
	_, err := fmt.Sscanf(line, "kubectl -n %s patch deployment %s --type=merge -p %s", &namespace, &name, &patch)
	must(err)
	s := find(c.w.running(), func(s *service) bool { return s.project == namespace && s.name == name })
	c.api.mergePatch(deploymentOf(s), []byte(strings.Trim(patch, "'")))
	c.followTemplate(s)
}

// followTemplate imitates a rollout, because the server has no controller. The pods stay, and get the labels of the template.
func (c *cluster) followTemplate(s *service) {
	var o struct {
		Spec struct{ Template struct{ Metadata object } }
	}
	must(c.api.do(http.MethodGet, pathOf(deploymentOf(s)), nil, &o))
	for _, p := range s.pods {
		c.api.mergePatch(podObject(p), toJSON(object{"metadata": o.Spec.Template.Metadata}))
	}
	time.Sleep(time.Second) // settle waits only for policies
}
