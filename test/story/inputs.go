package story

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// A side is one direction of an end.
type side struct{ end, direction string }

// inputs returns, for each side, a text that changes with everything that its verdicts may depend on. That of the zero
// side changes with any policy.
func (w *world) inputs() map[side]string {
	out := map[side]string{}
	for _, name := range outsideNames {
		addr, _ := w.zone.resolve(name)
		out[side{name, "ingress"}] = addr.String()
	}

	var policies []struct {
		Mode, YAML string
		Types      []string
	}
	var workloads []struct {
		Name, Service, Mode string
		Labels              map[string]string
		Protection          struct{ Status string }
	}
	w.hosts[0].get("/v1/policies", &policies)
	w.hosts[0].get("/v1/workloads", &workloads)

	out[side{}] = fmt.Sprint(policies)

	for _, s := range w.running() {
		state := fmt.Sprint(s.host.daemon.Process.Pid, w.newest(s.id).id)
		for _, l := range workloads {
			if l.Service == w.stored(s) {
				state += fmt.Sprint(l)
			}
		}

		var own []*policyDigest
		for _, p := range policies {
			if d := w.digest(p.YAML, p.Types); p.Mode != "shadow" && !w.excludes(d.scope, s) {
				own = append(own, d)
			}
		}
		for _, direction := range directions {
			out[side{s.id, direction}] = state + meaningOf(own, direction)
		}
	}
	return out
}

// A policyDigest is a policy, reduced to what can decide a verdict.
type policyDigest struct {
	text   string
	scope  policyScope
	terms  map[string][]string // for each direction: its subjects and settings, and those together with each rule
	denies bool
}

// digest returns the digest of a policy that applies to some directions.
func (w *world) digest(text string, types []string) *policyDigest {
	if d := w.digests[text]; d != nil {
		return d
	}
	var o object
	d := &policyDigest{text: text, terms: map[string][]string{}}
	must(yaml.Unmarshal([]byte(text), &o))
	must(json.Unmarshal(toJSON(o), &d.scope))

	settings := specOf(withoutRules(o))
	settings["kind"], settings["policyTypes"] = o["kind"], types
	for _, direction := range directions {
		for _, rule := range append([]any{object(nil)}, listIn(specOf(o), direction)...) {
			d.terms[direction] = append(d.terms[direction], string(toJSON([]any{settings, rule})))
			d.denies = d.denies || rule.(object)["action"] == "Deny"
		}
	}
	w.digests[text] = d
	return d
}

// meaningOf returns a text that changes with the rules of some policies for one direction. As long as no rule denies,
// neither their order nor their policies' names matter.
func meaningOf(policies []*policyDigest, direction string) string {
	var terms []string
	isOrdered := slices.ContainsFunc(policies, func(d *policyDigest) bool { return d.denies })
	for _, d := range policies {
		terms = append(terms, d.terms[direction]...)
		if isOrdered {
			terms = append(terms, d.text)
		}
	}
	slices.Sort(terms)
	return strings.Join(slices.Compact(terms), "\n")
}

// policyScope is the part of a policy that limits its subjects.
type policyScope struct {
	Metadata struct{ Namespace string }
	Spec     struct {
		PodSelector struct{ MatchLabels map[string]string }
	}
}

// excludes reports whether a policy obviously does not select a service.
func (w *world) excludes(p policyScope, s *service) bool {
	namespace, name, _ := strings.Cut(w.stored(s), "/")
	labels := composeLabels(s)
	labels["bulkhead.dev/service"] = name
	for key, value := range p.Spec.PodSelector.MatchLabels {
		if own, has := labels[key]; has && own != value {
			return true
		}
	}
	return p.Metadata.Namespace != "" && p.Metadata.Namespace != namespace
}
