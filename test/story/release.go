package story

import (
	"fmt"
	"net/netip"
	"slices"
)

// A release is a new version of one service, or a hook: a Job that runs once.
type release struct {
	service *service
	name    string
	hook    hook
	calls   []call // that its settings add
	kept    []call // that the settings of the project's services declared before
	queries []call // that a DNS server was seen to forward, if the release changes its "dns" setting
	named   []call // that it was seen to make to outside names, for which it needs the resolver of its "dns" setting
	warned  bool   // the check could not vouch for the calls that it does not declare
	ruled   bool   // the user applied the rules that the check wrote for the declared calls
}

// A hook is the time at which a deployment tool runs a Job.
type hook struct {
	phase, annotation string
	early             bool // before the release's other objects, and so before its policies
}

var hooks = []hook{
	{"pre-upgrade", "helm.sh/hook", true}, {"post-upgrade", "helm.sh/hook", false},
	{"PreSync", "argocd.argoproj.io/hook", true}, {"PostSync", "argocd.argoproj.io/hook", false},
}

// planRelease returns the release of a step, or nil if it makes no sense.
func (p *player) planRelease(args []string) *release {
	s := p.service(args[0])
	if s == nil || len(s.pods) == 0 || args[1] == s.id || p.partitioned {
		return nil
	}
	h := find(hooks, func(h hook) bool { return slices.Contains(args, "hook="+h.phase) })
	if h.phase != "" {
		s = &service{id: s.project + "/migrate", project: s.project, name: "migrate", app: "migrate", tier: "batch", host: s.host, job: true, hook: true}
	}

	r := &release{service: s, name: s.name, hook: h}
	switch server := p.service(args[1]); {
	case args[1] == "rename":
		r.name += "x"
	case args[1] == "resolver" && p.compose && p.isKnownResolver(s):
		r.queries = filter(sortedCalls(p.observed), func(c call) bool { return c.client == s.id && c.port == dnsPort })
	case isName(args[1]) && (!s.hook || args[1] == outsideNames[0]):
		r.calls = []call{{s.id, args[1], outsidePort}}
	case server != nil && server.project == s.project && server.tier == "data" && len(server.pods) > 0:
		r.calls = []call{{s.id, server.id, dataPort}}
	default:
		return nil
	}

	if p.compose && r.name == s.name {
		r.named = filter(sortedCalls(p.observed), func(c call) bool { return c.client == s.id && c.byName() })
	}
	r.kept = filter(p.declared, func(c call) bool {
		inProject := func(end string) bool {
			return p.service(end) != nil && p.service(end).project == s.project && len(p.service(end).pods) > 0
		}
		return p.compose && !c.isEcho() && inProject(c.client) && inProject(c.server)
	})
	return r
}

// deployRelease checks a release. If the check fails, the user may have it write the missing rules, and either apply
// those first or add them to the release. A release that then passes is deployed in the order of a deployment tool.
func (p *player) deployRelease(args []string) {
	r := p.planRelease(args)
	if r == nil {
		return
	}
	manifest := p.kubernetesRelease(r)
	if p.compose {
		manifest = p.composeRelease(r)
	}
	writeFile(p.dir+"/release.yaml", toJSON(manifest))
	p.note("  # release.yaml: %s", toJSON(manifest))

	simulate := func(flags ...string) *command {
		return p.run(append([]string{"policy", "simulate", "-f", "release.yaml", "-n", r.service.project}, flags...), false).command
	}
	passes := func(flags ...string) bool {
		check := simulate(append(flags, "--strict")...)
		r.warned = check.onlyWarnsOfUndeclaredCalls()
		return check.code == 0 || r.warned
	}
	rules := fmt.Sprint("rules", p.turns)
	applyRules := func() bool {
		t := p.run([]string{"policy", "apply", "-f", rules}, false)
		p.checkLaw(8, func(k *checker) { k.rulesAreDeclared(t, r) })
		r.ruled = t.command.code == 0
		return r.ruled
	}
	first, with := slices.Contains(args, "rules=first"), slices.Contains(args, "rules=with")

	switch {
	case passes():
		p.rollOut(r)
	case !first && !with || len(simulate("--out", rules).Release.Written) == 0:
	case first:
		if applyRules() && passes() {
			p.rollOut(r)
		}
	case !passes("-f", rules):
	case r.hook.early:
		p.rollOut(r)
		applyRules()
	case applyRules():
		p.rollOut(r)
	}
}

// rollOut starts the pods of a release, which then make their calls. A hook ends afterwards.
func (p *player) rollOut(r *release) {
	s := r.service
	p.change("release", func(t *turn) {
		t.release = r
		if s.hook {
			p.services = append(p.services, s)
		}
		p.stopPods(s, 0)
		s.name = r.name
		t.refused = p.startPod(s)
		p.declared = append(p.declared, r.calls...)
	})
	p.traffic([]string{s.id})
	if s.hook {
		p.delete([]string{s.id})
	}
}

// releaseReport is the part of a simulation that is about a release.
type releaseReport struct {
	Denied, Lost, Open, CutOff, Hooks []any
	Unknowns                          []struct{ Kind string }
	Written                           []string
}

// onlyWarnsOfUndeclaredCalls reports whether a check objects to nothing but workloads that were never observed. It does
// that for every renamed workload, so a user deploys such a release all the same.
func (c *command) onlyWarnsOfUndeclaredCalls() bool {
	r := c.Release
	other := slices.ContainsFunc(r.Unknowns, func(u struct{ Kind string }) bool { return u.Kind != "workload" })
	return len(r.Unknowns) > 0 && !other && len(r.Denied)+len(r.Lost)+len(r.Open)+len(r.CutOff)+len(r.Hooks) == 0
}

// nameIn returns the name of a service in a release.
func (s *service) nameIn(r *release) string {
	if s == r.service {
		return r.name
	}
	return s.name
}

// settings returns the environment of a service in a release.
func (w *world) settings(r *release, client *service) map[string]string {
	schemes := map[int]string{outsidePort: "https", webPort: "http", dataPort: "postgres"}
	env := map[string]string{}
	for i, c := range slices.Concat(r.calls, r.kept) {
		host := c.server
		if server := w.service(c.server); server != nil {
			host = server.nameIn(r)
		}
		if c.client == client.id {
			env[fmt.Sprintf("SERVER%d_URL", i)] = fmt.Sprintf("%s://%s:%d/", schemes[c.port], host, c.port)
		}
	}
	return env
}

func (w *world) composeRelease(r *release) object {
	services := object{}
	for _, s := range w.running() {
		if s.project == r.service.project {
			services[s.nameIn(r)] = object{
				"image": s.app, "labels": object{"app": s.app, "tier": s.tier}, "environment": w.settings(r, s), "dns": []netip.Addr{w.resolver},
			}
		}
	}
	return object{"name": r.service.project, "services": services}
}

func (w *world) kubernetesRelease(r *release) object {
	s := r.service
	env := []object{}
	for name, value := range w.settings(r, s) {
		env = append(env, object{"name": name, "value": value})
	}
	kind := "Deployment"
	if s.stateful {
		kind = "StatefulSet"
	}

	items := []object{{
		"apiVersion": "apps/v1", "kind": kind, "metadata": object{"name": r.name, "namespace": s.project},
		"spec": object{
			"selector": object{"matchLabels": object{"app": s.app}},
			"template": object{
				"metadata": object{"labels": object{"app": s.app, "tier": s.tier}},
				"spec": object{
					"containers": []object{{"name": "main", "image": "main", "env": env, "ports": containerPorts(s)}},
					"dnsPolicy":  "None", "dnsConfig": object{"nameservers": []netip.Addr{w.resolver}},
				},
			},
		},
	}}
	if s.hook {
		job := items[0]
		job["apiVersion"], job["kind"] = "batch/v1", "Job"
		job["metadata"].(object)["annotations"] = object{r.hook.annotation: r.hook.phase}
		delete(job["spec"].(object), "selector")
	}
	for _, server := range w.running() {
		if slices.Contains(r.calls, call{s.id, server.id, dataPort}) {
			items = append(items, object{
				"apiVersion": "v1", "kind": "Service", "metadata": object{"name": server.name, "namespace": s.project},
				"spec": object{"selector": object{"app": server.app}, "ports": tcp(dataPort)},
			})
		}
	}
	return object{"apiVersion": "v1", "kind": "List", "items": items}
}
