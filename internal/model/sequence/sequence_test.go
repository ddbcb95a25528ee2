package sequence_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/sequence"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var now = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func byRef(t testing.TB, documents ...string) map[state.PolicyRef]state.Policy {
	out := map[state.PolicyRef]state.Policy{}
	for _, text := range documents {
		list, err := policy.Parse("test.yaml", []byte(text))
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		out[state.PolicyRefOf(&list[0])] = state.Policy{Policy: list[0], From: state.SourceKubernetes}
	}
	return out
}

// newPlan replaces some documents with others. The namespace shop has the given modes before and after.
func newPlan(t testing.TB, before, after []string, modes [2]policy.Mode) (*change.Plan, *identity.View) {
	index := identity.NewIndex("")
	for _, s := range modeltest.Services {
		index.Upsert(modeltest.Workload(s))
	}
	policies, err := state.NewPolicies(byRef(t, before...), now)
	if err != nil {
		t.Fatal(err)
	}
	m := state.NewModes(state.Config{Default: policy.Enforce, Kubernetes: true}, index).WithLabels("shop", map[string]policy.Mode{"": modes[0]})

	p := change.New((&state.State{View: index.View()}).With(policies, m), now)
	p.Wanted = byRef(t, after...)
	if err = p.SetLabels("shop", map[string]string{"": modes[1].String()}, &change.Options{}); err == nil {
		err = p.Finish()
	}
	if err != nil {
		t.Fatal(err)
	}
	return &p, index.View()
}

var enforced = [2]policy.Mode{policy.Enforce, policy.Enforce}

func native(name, spec string) string {
	return "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {namespace: shop, name: " + name + "}, spec: {" + spec + "}}"
}

func standard(name, spec string) string {
	return strings.Replace(native(name, spec), "bulkhead.dev/v1alpha1, kind: ", "networking.k8s.io/v1, kind: Network", 1)
}

func pods(labels string) string { return "podSelector: {matchLabels: {" + labels + "}}" }

func admits(server, client string) string {
	return pods(server) + ", ingress: [{from: [{" + pods(client) + "}], ports: [{port: 80}]}]"
}

// brief writes "~" after an intermediate version, and "|" for a wait.
func brief(order *api.WriteOrder) string {
	var words []string
	for i, w := range order.Writes {
		if i > 0 && w.Stage != order.Writes[i-1].Stage {
			words = append(words, "|")
		}
		if words = append(words, w.Object.Name); w.Interim != nil {
			words[len(words)-1] += "~"
		}
	}
	return strings.Join(words, " ")
}

func TestOrders(t *testing.T) {
	type docs = []string
	fromB, fromC := admits("app: a", "app: b"), admits("app: a", "app: c")
	denyAtServer := native("server", pods("app: a")+", ingress: [{action: Deny, from: [{"+pods("app: b")+"}]}]")
	denyAtClient := native("client", pods("app: b")+", egress: [{action: Deny, to: [{"+pods("app: a")+"}]}]")
	group := func(name string) string {
		return "{apiVersion: bulkhead.dev/v1alpha1, kind: AddressGroup, metadata: {name: " + name + "}, spec: {cidrs: [198.51.100.0/24]}}"
	}
	uses := func(name string) string {
		return native("p", pods("app: a")+", ingress: [{from: [{addressGroup: "+name+"}]}]")
	}
	looksUp := func(name, host string) string { return native(name, pods("app: a")+", lookups: {names: ["+host+"]}") }
	carrier := native("mode, annotations: {bulkhead.dev/workload-mode: enforce}", pods("app: a")+", isolate: false")
	swapped := [2]docs{
		{standard("x", pods("app: a")), standard("y", pods("app: b"))},
		{standard("x", pods("app: b")), standard("y", pods("app: a"))},
	}
	relax, raise, alert := enforced, enforced, [2]policy.Mode{policy.AlertMode, policy.AlertMode}
	relax[1], raise[0] = policy.Learn, policy.Learn

	for name, c := range map[string]struct {
		before, after docs
		modes         [2]policy.Mode
		want, gap     string
	}{
		"rename":       {docs{standard("a", fromB)}, docs{standard("z", fromB)}, enforced, "z a", ""},
		"another kind": {docs{standard("a", fromB)}, docs{native("z", fromB)}, enforced, "z | a", ""},
		"unrelated":    {docs{standard("a", fromB)}, docs{native("z", pods("app: b"))}, enforced, "z a", ""},
		"swap of rules": {docs{standard("x", fromB), standard("y", fromC)}, docs{standard("x", fromC), standard("y", fromB)},
			enforced, "x~ y x", ""},
		"swap of lookups": {docs{looksUp("x", "a.example"), looksUp("y", "b.example")}, docs{looksUp("x", "b.example"), looksUp("y", "a.example")},
			enforced, "x~ y x", ""},
		"first policies": {nil, docs{standard("x", fromB), standard("y", fromC)}, enforced, "x~ y x", ""},
		"no false alert": {nil, docs{standard("x", fromB), standard("y", fromC)}, alert, "x~ y x", ""},
		"last policies":  {docs{standard("x", fromB), standard("y", fromC)}, nil, enforced, "x~ y x", ""},
		"default deny":   {nil, docs{standard("all", pods("")), standard("x", fromB)}, enforced, "x all", ""},
		"overlapping selectors": {nil, docs{native("x", admits("tier: t0", "app: b")), native("y", admits("", "app: c"))},
			enforced, "x~ y x", ""},
		"an exception first": {docs{native("all", pods("app: a"))}, docs{native("all", admits("app: a", "")), denyAtServer},
			enforced, "server all", ""},
		"renamed group":         {docs{group("g"), uses("g")}, docs{group("h"), uses("h")}, enforced, "h | p | g", ""},
		"denial moves":          {docs{denyAtClient}, docs{denyAtServer}, enforced, "server | client", ""},
		"mode rises":            {docs{native("x", fromB)}, docs{native("x", fromC)}, raise, "x | shop", ""},
		"mode falls":            {docs{native("x", fromB)}, docs{native("x", fromC)}, relax, "shop | x", ""},
		"a policy takes a mode": {docs{native("x", fromB)}, docs{native("x", fromB), carrier}, relax, "mode | shop", ""},
		"swap of pods":          {swapped[0], swapped[1], enforced, "x y", "every pod → shop/a"},
		"swap of open pods":     {swapped[0], swapped[1], alert, "x y", ""},
		"swap under a carrier":  {append(swapped[0], carrier), append(swapped[1], carrier), alert, "y x", ""},
	} {
		order, _ := sequence.Of(newPlan(t, c.before, c.after, c.modes))
		gaps := strings.Join(order.Gaps, "\n")
		if got := brief(order); got != c.want || (gaps == "") != (c.gap == "") || !strings.Contains(gaps, c.gap) {
			t.Errorf("%s: got %q with the gaps %q, want %q with %q", name, got, gaps, c.want, c.gap)
		}
	}
}

func TestGapsAreListed(t *testing.T) {
	a, b := admits("app: a", "app: c"), admits("app: b", "app: c")
	order, transient := sequence.Of(newPlan(t, []string{standard("x", a), standard("y", b)}, []string{standard("x", b), standard("y", a)}, enforced))
	if transient == nil {
		t.Fatalf("%s has no gap", brief(order))
	}

	gains := map[string]string{}
	for _, c := range transient.Changes {
		if gains[c.Peer] = c.Gains; c.Service != "shop/a" || c.Direction != "ingress" || c.Loses != "" {
			t.Errorf("got %+v, want only gains of the ingress of shop/a", c)
		}
	}
	for peer, want := range map[string]string{"every pod": "everything", "world": "everything", "shop/c": "everything but TCP/80"} {
		if gains[peer] != want {
			t.Errorf("%s gains %q, want %q", peer, gains[peer], want)
		}
	}
}

// verdictsAfter returns those of a node that has received some writes.
func verdictsAfter(t *testing.T, p *change.Plan, writes []api.ObjectWrite) map[modeltest.Probe]bool {
	active := maps.Clone(p.Before.ByRef)
	for _, w := range writes {
		ref := state.PolicyRef{Key: policy.Key(w.Object)}
		delete(active, ref)
		if w.Interim != nil {
			maps.Copy(active, byRef(t, interimText(t, p, w)))
		} else if final, exists := p.After.ByRef[ref]; exists {
			active[ref] = final
		}
	}
	policies, err := state.NewPolicies(active, now)
	if err != nil {
		t.Fatal(err)
	}
	return modeltest.Verdicts(policies.Set)
}

func interimText(t *testing.T, p *change.Plan, w api.ObjectWrite) string {
	documents := make([]map[string]any, len(w.Interim.Sources))
	var specs []map[string]any
	for i, source := range w.Interim.Sources {
		policies := p.After
		if source.Before {
			policies = p.Before
		}
		if err := yaml.Unmarshal([]byte(policies.ByRef[state.PolicyRef{Key: policy.Key(source.Policy)}].Text), &documents[i]); err != nil {
			t.Fatal(err)
		}
		specs = append(specs, documents[i]["spec"].(map[string]any))
	}
	documents[0]["spec"] = sequence.InterimSpec(w.Object.Kind, specs, w.Interim.Isolates)
	text, _ := json.Marshal(documents[0])
	return string(text)
}

// thirdState returns an error for a call between known ends whose verdict is neither the old nor the new one. The client
// and the server are on different nodes.
func thirdState(before, after, client, server map[modeltest.Probe]bool) error {
	for probe := range before {
		if slices.Contains(modeltest.Newcomers, probe.Subject) || slices.Contains(modeltest.Newcomers, probe.Peer) {
			continue
		}
		passes := func(here, there map[modeltest.Probe]bool) bool {
			other, isPod := there[modeltest.Probe{Subject: probe.Peer, Direction: policy.Ingress, Peer: probe.Subject, Port: probe.Port}]
			return here[probe] && (other || !isPod || probe.Direction == policy.Ingress)
		}
		if got := passes(client, server); got != passes(before, before) && got != passes(after, after) {
			return fmt.Errorf("%+v: passes is %v only in between", probe, got)
		}
	}
	return nil
}

// checkOrder lets two nodes receive random parts of each stage. Only the writes of one kind keep their order.
func checkOrder(t *testing.T, r *rand.Rand, p *change.Plan, order *api.WriteOrder, transient *api.Effect) error {
	before, after := modeltest.Verdicts(p.Before.Set), modeltest.Verdicts(p.After.Set)
	if !maps.Equal(verdictsAfter(t, p, order.Writes), after) {
		return fmt.Errorf("the writes do not lead to the new policies")
	}
	if (len(order.Gaps) > 0) != (transient != nil) {
		return fmt.Errorf("got the warnings %q for the gaps %v", order.Gaps, transient)
	}
	if len(order.Gaps) > 0 {
		return nil
	}

	for i, last := range order.Writes {
		delayed := map[string]bool{}
		received := slices.DeleteFunc(slices.Clone(order.Writes[:i+1]), func(w api.ObjectWrite) bool {
			delayed[w.Object.Kind] = delayed[w.Object.Kind] || w.Stage == last.Stage && r.IntN(3) == 0
			return delayed[w.Object.Kind]
		})
		fast, slow := verdictsAfter(t, p, order.Writes[:i+1]), verdictsAfter(t, p, received)
		for _, err := range []error{thirdState(before, after, fast, slow), thirdState(before, after, slow, fast)} {
			if err != nil {
				return fmt.Errorf("after write %d: %w", i, err)
			}
		}
	}
	return nil
}

// Between any two sets of policies, an order has no third state unless it names a gap.
func TestOrderHasNoThirdState(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	const rounds = 50
	safe := 0
	for range rounds {
		before, after := modeltest.Policies(r, now), modeltest.Policies(r, now)
		for i := range 4 { // these have the same names
			if r.IntN(2) == 0 {
				after[i] = before[i]
			}
		}
		p, view := newPlan(t, before, after, enforced)
		order, transient := sequence.Of(p, view)
		if err := checkOrder(t, r, p, order, transient); err != nil {
			t.Fatalf("%s: %v\nbefore:\n%s\nafter:\n%s", brief(order), err, strings.Join(before, "---\n"), strings.Join(after, "---\n"))
		}
		if len(order.Gaps) == 0 {
			safe++
		}
	}
	t.Logf("%d of %d changes have a safe order", safe, rounds)
	if safe < rounds/3 {
		t.Errorf("got %d safe orders, want at least %d", safe, rounds/3)
	}
}

// Rules can be renamed, split, merged and swapped among the policies of their pods in any way.
func TestRegroupingAlwaysHasASafeOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	regroup := func() (documents []string) {
		for _, server := range []string{"a", "b"} {
			rules := make([][]string, 4)
			for _, port := range modeltest.Ports[r.IntN(len(modeltest.Ports)+1):] {
				i := r.IntN(len(rules))
				rules[i] = append(rules[i], fmt.Sprintf("{ports: [{port: %d}]}", port))
			}
			for i, kind := range []func(string, string) string{native, native, standard, standard} {
				if len(rules[i]) > 0 {
					documents = append(documents, kind(fmt.Sprint(server, i), pods("app: "+server)+", ingress: ["+strings.Join(rules[i], ", ")+"]"))
				}
			}
		}
		return documents
	}

	for range 60 {
		before, after := regroup(), regroup()
		p, view := newPlan(t, before, after, enforced)
		order, transient := sequence.Of(p, view)
		if err := checkOrder(t, r, p, order, transient); err != nil || len(order.Gaps) > 0 {
			t.Fatalf("%s: %v, %q\nbefore:\n%s\nafter:\n%s", brief(order), err, order.Gaps, strings.Join(before, "\n"), strings.Join(after, "\n"))
		}
	}
}

// An intermediate version of a policy whose selector changes can give its pods rules that they never have otherwise.
func TestExchangedNamesHaveNoThirdState(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	named := func(specs []string) (documents []string) {
		for i, spec := range specs {
			documents = append(documents, native(fmt.Sprint("p", i), spec))
		}
		return documents
	}
	specs := []string{pods(""), admits("app: a", "app: b"), admits("app: b", "app: c"), admits("app: b", "app: a") + ", isolate: false", pods("app: none")}

	for range 20 {
		before := named(specs)
		r.Shuffle(len(specs), func(i, j int) { specs[i], specs[j] = specs[j], specs[i] })
		p, view := newPlan(t, before, named(specs), enforced)
		order, transient := sequence.Of(p, view)
		if err := checkOrder(t, r, p, order, transient); err != nil {
			t.Fatalf("%s: %v\nbefore:\n%s\nafter:\n%s", brief(order), err, strings.Join(before, "\n"), strings.Join(named(specs), "\n"))
		}
	}
}

// BenchmarkOf changes the policies of 500 services, and one that selects them all.
func BenchmarkOf(b *testing.B) {
	var versions [2][]string
	for v := range versions {
		versions[v] = []string{standard(fmt.Sprint("all-", v), admits("", "app: a"))}
		for i := range 500 {
			versions[v] = append(versions[v], standard(fmt.Sprint("p", i, "-", v), admits(fmt.Sprint("app: s", i), "app: b")))
		}
	}
	for name, before := range map[string][]string{"rename": versions[0], "first": nil} {
		b.Run(name, func(b *testing.B) {
			p, view := newPlan(b, before, versions[1], enforced)
			for b.Loop() {
				sequence.Of(p, view)
			}
		})
	}
}
