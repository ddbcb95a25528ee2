package story

import (
	"encoding/json"
	"fmt"
	"slices"
)

// A release is a new version of one service.
type release struct {
	service *service
	name    string
	calls   []call // that its settings add
	kept    []call // that the settings of the project's services declared before
	warned  bool   // the check could not vouch for the calls that it does not declare
}

func (p *player) deployRelease(args []string) {
	s := p.service(args[0])
	if s == nil || len(s.pods) == 0 || args[1] == s.id || p.partitioned {
		return
	}

	r := &release{service: s, name: s.name}
	switch server := p.service(args[1]); {
	case args[1] == "rename":
		r.name += "x"
	case isName(args[1]):
		r.calls = []call{{s.id, args[1], outsidePort}}
	case server != nil && server.project == s.project && server.tier == "data" && len(server.pods) > 0:
		r.calls = []call{{s.id, server.id, dataPort}}
	default:
		return
	}

	r.kept = filter(p.declared, func(c call) bool {
		inProject := func(end string) bool {
			return p.service(end) != nil && p.service(end).project == s.project && len(p.service(end).pods) > 0
		}
		return p.compose && inProject(c.client) && inProject(c.server)
	})

	manifest := p.kubernetesRelease(r)
	if p.compose {
		manifest = p.composeRelease(r)
	}
	writeFile(p.dir+"/release.yaml", toJSON(manifest))
	p.note("  # release.yaml: %s", toJSON(manifest))
	check := p.run([]string{"policy", "simulate", "--strict", "-f", "release.yaml", "-n", s.project}, false).command
	if r.warned = check.onlyWarnsOfUndeclaredCalls(); check.code != 0 && !r.warned {
		return
	}

	p.turn("release", func(t *turn) {
		t.release = r
		p.stopPods(s, 0)
		s.name = r.name
		t.refused = p.startPod(s)
		p.declared = append(p.declared, r.calls...)
	})
	p.traffic([]string{s.id})
}

// onlyWarnsOfUndeclaredCalls reports whether a check objects to nothing but workloads that were never observed. It does
// that for every renamed workload, so a user deploys such a release all the same.
func (c *command) onlyWarnsOfUndeclaredCalls() bool {
	var report struct {
		Release struct {
			Denied, Lost, Open, CutOff []any
			Unknowns                   []struct{ Kind string }
		}
	}
	_ = json.Unmarshal([]byte(c.stdout), &report) // without a report there are no unknowns
	r := report.Release
	other := slices.ContainsFunc(r.Unknowns, func(u struct{ Kind string }) bool { return u.Kind != "workload" })
	return len(r.Unknowns) > 0 && !other && len(r.Denied)+len(r.Lost)+len(r.Open)+len(r.CutOff) == 0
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
			services[s.nameIn(r)] = object{"image": s.app, "labels": object{"app": s.app, "tier": s.tier}, "environment": w.settings(r, s)}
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
				"spec":     object{"containers": []object{{"name": "main", "image": "main", "env": env, "ports": containerPorts(s)}}},
			},
		},
	}}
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
