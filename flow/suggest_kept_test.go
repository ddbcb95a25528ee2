package flow

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	onlyDB     = "{matchLabels: {app: db}}"
	openToAll  = "{ports: [{port: 5432}]}"
	newVisitor = "203.0.113.7"
)

func activeDB(t *testing.T, selector, ingress string) *policy.Set {
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: shop}\n"
	return parse(t, head+"spec: {podSelector: "+selector+", policyTypes: [Ingress], ingress: ["+ingress+"]}")
}

// applied returns the active policies after generating and applying.
func (h *shopTraffic) applied(t *testing.T, active *policy.Set, o Options) *policy.Set {
	t.Helper()
	o.Active = active
	for _, p := range parse(t, h.propose(t, o).YAML).Policies() {
		var err error
		if active, err = active.With(*p); err != nil {
			t.Fatal(err)
		}
	}
	return active
}

func TestPublishedPortStaysOpen(t *testing.T) {
	h := visitedBy("198.51.100.66")
	for name, tt := range map[string]struct {
		options Options
		want    bool
	}{
		"no answer":               {Options{}, true},
		"keep":                    {answer("wide:shop/db=keep"), true},
		"narrow, but not to what": {answer("wide:shop/db=narrow"), true},
		"outside":                 {answer("published:shop/db:TCP/5432=outside"), true},
		"addresses":               {answer("published:shop/db:TCP/5432=addresses"), false},
		"observed only":           {Options{ObservedOnly: true}, false},
		"for a comparison":        {Options{Answers: proposal.Answers{}.WithoutActiveRules()}, false},
	} {
		set := h.applied(t, activeDB(t, onlyDB, openToAll), tt.options)
		set = h.applied(t, set, Options{})
		if got := h.allows(set, newVisitor, dbAddr, 5432); got != tt.want {
			t.Errorf("%s: a new visitor is allowed: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestNarrowAndRefuseRemoveRules(t *testing.T) {
	h := sharedBy("shop", "shop")
	active := h.applied(t, activeDB(t, onlyDB, "{ports: [{port: 22}]}"), Options{})
	narrowed := h.applied(t, active, answer("wide:shop/db=narrow"))
	if before, after := h.allows(active, newVisitor, dbAddr, 22), h.allows(narrowed, newVisitor, dbAddr, 22); !before || after {
		t.Errorf("port 22 before and after narrow: got %v and %v, want true and false", before, after)
	}

	edges := h.edges(t)
	edges[0].Decision.At = h.now
	p, err := Propose(Suggest(edges, h.view, Options{Active: active, Service: "shop/db"}))
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, p.YAML, map[string]bool{"app: s0": false, "app: s1": true, "port: 22": true})
}

func TestClientWithoutQuestions(t *testing.T) {
	h := visitedBy("198.51.100.66")
	for active, want := range map[*policy.Set]bool{parse(t, ""): true, activeDB(t, onlyDB, ""): false} {
		if got := h.allows(h.applied(t, active, Options{CannotAsk: true}), newVisitor, dbAddr, 5432); got != want {
			t.Errorf("with %d active policies, a new visitor is allowed: got %v, want %v", active.Len(), got, want)
		}
	}
}

func TestAnswersOutlastTheirEvidence(t *testing.T) {
	h := scraped()
	active := h.applied(t, parse(t, ""), answer("scraper:monitoring/scraper=ports"))
	for i, a := range addresses("10.1.1.%d", 10) {
		h.pod(fmt.Sprintf("shop/n%d-1", i), fmt.Sprintf("app=n%d", i), a)
		h.call(dbAddr, a, identity.TCP, 80)
	}
	evidenceOnly := Options{Answers: proposal.Answers{}.WithoutActiveRules()}
	if !h.allows(h.applied(t, active, evidenceOnly), "10.1.0.11", strangerAddr, 9100) {
		t.Error("in a larger cluster, the scraper's call to a new pod is denied; want it allowed")
	}

	active = visitedBy("198.51.100.1").applied(t, parse(t, ""), answer("published:shop/db:TCP/5432=addresses"))
	h = visitedBy(addresses("198.51.100.%d", 40)...)
	if h.allows(h.applied(t, active, Options{}), newVisitor, dbAddr, 5432) {
		t.Error("after the answer addresses, many clients opened the port; want a new visitor denied")
	}
}

// Over random active rules, generating changes no verdict of a call that was not observed, and is stable.
func TestGeneratingAgainKeepsVerdicts(t *testing.T) {
	h := sharedBy("shop")
	h.pod("shop/idle-1", "app=idle", "10.1.0.30")
	h.pod("shop/other-1", "app=other", "10.1.0.31")
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		pick := func(list ...string) string { return list[r.IntN(len(list))] }
		var rules []string
		for range 1 + r.IntN(4) {
			peers := pick("", "{podSelector: {}}", "{namespaceSelector: {}}", "{network: world}", "{ipBlock: {cidr: 203.0.113.7/32}}",
				"{podSelector: {matchExpressions: [{key: app, operator: In, values: [s0, other]}]}}, {network: world}")
			ports := pick("", "{port: 5432}", "{port: 22}, {port: 5432}", "{port: 5000, endPort: 6000}")
			rules = append(rules, fmt.Sprintf("{action: %s, from: [%s], ports: [%s]}", pick("Allow", "Allow", "Deny"), peers, ports))
		}
		selector := pick(onlyDB, onlyDB, "{}", "{matchExpressions: [{key: app, operator: In, values: [db, idle]}]}")
		before := activeDB(t, selector, strings.Join(rules, ", "))
		after := h.applied(t, before, Options{})

		for _, client := range []string{"10.1.0.31", strangerAddr, newVisitor, "203.0.113.8"} {
			for _, server := range []string{dbAddr, "10.1.0.30"} {
				for _, port := range []uint16{22, 80, 5432, 5500} {
					if got, want := h.allows(after, client, server, port), h.allows(before, client, server, port); got != want {
						t.Fatalf("seed %d: %s → %s %d: got allowed %v, want %v; rules %v", seed, client, server, port, got, want, rules)
					}
				}
			}
		}
		if got, want := h.propose(t, Options{Active: after}).YAML, h.propose(t, Options{Active: before}).YAML; got != want {
			t.Fatalf("seed %d: the second run got:\n%s\nwant:\n%s", seed, got, want)
		}
	}
}
