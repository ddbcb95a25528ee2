package story

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// rewrites are the ways in which a user reorganizes all policies in one change. Each gets policies of one kind and
// namespace. Few of them change a verdict, so law 11 applies to nearly every call.
var rewrites = map[string]func(w *world, policies []object) []object{
	"rename": renamePolicies,
	"swap":   swapPolicies,
	"split":  splitPolicies,
	"merge":  mergePolicies,
	"grow":   growPolicies,
	"widen": widenPolicies(func(w *world, _ string) object {
		return object{"ipBlock": object{"cidr": w.zone.family.namedRange}}
	}),
	"wildcard": widenPolicies(func(_ *world, name string) object {
		return object{"dnsName": "*" + name[strings.Index(name, "."):]}
	}),
}

var rewriteNames = slices.Sorted(maps.Keys(rewrites))

// rewrite draws some rewrites. Strangers call first, because only a call that was made keeps flowing.
func (g *generator) rewrite() (steps []string) {
	if g.folder {
		return nil
	}

	// A gap shows best where only one end denies a call.
	denied := filter(g.calls(), func(c call) bool {
		v := g.matrix().verdicts[c]
		return v.passes == no && v.egress != v.ingress && !g.wasTried(c)
	})
	for _, i := range g.Perm(len(denied))[:min(len(denied), 2)] {
		steps = append(steps, "stranger "+denied[i].String())
	}

	callsName := slices.ContainsFunc(sortedCalls(g.observed), call.byName)
	steps = append(steps, g.only(callsName && g.chance(0.4), "rewrite widen")...)
	steps = append(steps, g.only(g.chance(0.4), "rewrite "+g.pick("grow", "split"), "rewrite "+g.pick("rename", "swap"))...)
	for range 1 + g.IntN(3) {
		steps = append(steps, "rewrite "+g.pick(rewriteNames...))
	}
	return append(steps, g.only(g.chance(0.4), g.command("", "%s", g.pick("undo", "policy rollback")))...)
}

func (p *player) rewrite(args []string) {
	groups := p.editablePolicies()
	if len(groups) == 0 || p.folder || p.partitioned {
		return
	}

	var documents []string
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		policies := groups[key]
		if key != "" {
			policies = withDistinctNames(rewrites[args[0]](&p.world, policies))
		}
		documents = append(documents, namesOf(policies, func(o object) string { return string(toJSON(o)) })...)
	}
	text := strings.Join(documents, "\n---\n")
	writeFile(p.dir+"/all.yaml", []byte(text))
	if verbose {
		p.note("%s", text)
	}

	words := []string{"policy", "apply", "-f", "all.yaml", "--prune"}
	if p.team {
		words = append(words, "-n", projects[0])
	}
	p.run(words, false)
}

// editablePolicies returns the active policies that the user may apply, grouped by kind and namespace. Those of trials
// and charts, which stay as they are, have the key "".
func (p *player) editablePolicies() map[string][]object {
	var policies []struct {
		Kind, Namespace, Mode, Trial, YAML string
		Types                              []string
	}
	p.terminal.get("/v1/policies", &policies)

	groups := map[string][]object{}
	for _, active := range policies {
		if active.Mode == "shadow" || p.team && active.Namespace != projects[0] {
			continue
		}
		var o object
		must(yaml.Unmarshal([]byte(active.YAML), &o))

		key := active.Kind + " " + active.Namespace
		if labels, _ := metadataOf(o)["labels"].(object); active.Trial != "" || labels["app.kubernetes.io/managed-by"] == "Helm" {
			key = ""
		} else if len(active.Types) > 0 { // the default depends on the rules
			specOf(o)["policyTypes"] = active.Types
		}
		groups[key] = append(groups[key], o)
	}
	return groups
}

func metadataOf(o object) object { return o["metadata"].(object) }
func specOf(o object) object     { return o["spec"].(object) }

// listIn returns the objects in a field, which may be absent.
func listIn(o object, field string) []any {
	list, _ := o[field].([]any)
	return list
}

// derive returns a copy of a policy under a new name, which sorts anywhere among the others.
func derive(o object, variant ...any) (derived object) {
	must(json.Unmarshal(toJSON(o), &derived))
	metadataOf(derived)["name"] = fmt.Sprintf("p%08x", crc32.ChecksumIEEE(fmt.Append(nil, o["kind"], metadataOf(o)["name"], variant)))
	return derived
}

// withDistinctNames renames each policy that has the name of an earlier one, as when a rewrite is repeated.
func withDistinctNames(policies []object) []object {
	taken := map[any]bool{}
	for i := range policies {
		for taken[metadataOf(policies[i])["name"]] {
			policies[i] = derive(policies[i], i)
		}
		taken[metadataOf(policies[i])["name"]] = true
	}
	return policies
}

// withoutRules is like derive, but leaves out the rules for connections.
func withoutRules(o object, variant ...any) object {
	derived := derive(o, variant...)
	for _, direction := range directions {
		delete(specOf(derived), direction)
	}
	return derived
}

func renamePolicies(_ *world, policies []object) (out []object) {
	for _, o := range policies {
		out = append(out, derive(o))
	}
	return out
}

// swapPolicies gives each policy the name of the next.
func swapPolicies(_ *world, policies []object) []object {
	for i := range policies[1:] {
		a, b := metadataOf(policies[i]), metadataOf(policies[i+1])
		a["name"], b["name"] = b["name"], a["name"]
	}
	return policies
}

// splitPolicies leaves each policy its first rule, and moves each other rule to a policy of its own.
func splitPolicies(_ *world, policies []object) []object {
	for _, o := range policies {
		keep := 1
		for _, direction := range directions {
			rules := listIn(specOf(o), direction)
			if len(rules) == 0 {
				continue
			}
			for _, rule := range rules[keep:] {
				part := withoutRules(o, len(policies), rule)
				specOf(part)[direction] = []any{rule}
				policies = append(policies, part)
			}
			specOf(o)[direction], keep = rules[:keep], 0
		}
	}
	return policies
}

// mergePolicies joins the policies that differ only in their rules.
func mergePolicies(_ *world, policies []object) (out []object) {
	first := map[string]object{}
	for _, o := range policies {
		key := string(toJSON([]any{specOf(withoutRules(o)), metadataOf(o)["annotations"]}))
		if first[key] == nil {
			first[key], out = specOf(o), append(out, o)
			continue
		}
		for _, direction := range directions {
			if rules := listIn(specOf(o), direction); len(rules) > 0 {
				first[key][direction] = append(listIn(first[key], direction), rules...)
			}
		}
	}
	return out
}

// manyPolicies is more than fit into one message of gossip.
const manyPolicies = 16

// growPolicies adds policies for services that are not deployed, until there are many.
func growPolicies(_ *world, policies []object) []object {
	for len(policies) < manyPolicies && policies[0]["kind"] != "GlobalPolicy" {
		o := derive(policies[0], "grown", len(policies))
		meta := metadataOf(o)
		o["metadata"] = object{"name": meta["name"], "namespace": meta["namespace"]}
		o["spec"] = object{"podSelector": object{"matchLabels": object{"app": meta["name"]}}, "ingress": []object{{"from": []object{{"podSelector": object{}}}, "ports": tcp(webPort)}}}
		policies = append(policies, o)
	}
	return policies
}

// widenPolicies returns a rewrite that replaces each DNS name by a wider peer, and each allowed port by a range.
func widenPolicies(wider func(w *world, name string) object) func(*world, []object) []object {
	widen := func(w *world, rule object) {
		peers := listIn(rule, "to")
		for i, peer := range peers {
			if name, isNamed := peer.(object)["dnsName"].(string); isNamed {
				peers[i] = wider(w, name)
			}
		}
		for _, entry := range listIn(rule, "ports") {
			if port, isNumber := entry.(object)["port"].(float64); isNumber && entry.(object)["endPort"] == nil {
				entry.(object)["endPort"] = port + 1
			}
		}
	}

	return func(w *world, policies []object) []object {
		for _, o := range policies {
			for _, rule := range slices.Concat(listIn(specOf(o), "egress"), listIn(specOf(o), "ingress")) {
				if rule.(object)["action"] != "Deny" {
					widen(w, rule.(object))
				}
			}
		}
		return policies
	}
}
