package backend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func undoing(change uint64) api.ApplyRequest { return api.ApplyRequest{Do: api.DoUndo, Change: change} }

func (c *cluster) wantObjects(want string) {
	c.t.Helper()
	if got := c.dump(); got != want {
		c.t.Errorf("got the objects\n%s\nwant\n%s", got, want)
	}
}

func (c *cluster) wantRefusal(r api.ApplyRequest, want string) {
	c.t.Helper()
	before := c.dump()
	if _, err := c.client.Apply(c.t.Context(), r); err == nil || !strings.Contains(err.Error(), want) {
		c.t.Errorf("got %v, want an error with %q", err, want)
	}
	c.wantObjects(before)
}

// TestUndoFollowsCommands runs commands without a pause, so that a daemon sees their writes as one change.
func TestUndoFollowsCommands(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "api", ""))
	var states []string
	for _, r := range []api.ApplyRequest{
		{Files: files(dbPolicy("db", "web", ""), dbPolicy("a", "api", "")), Mode: "enforce", Message: "three objects"},
		{Files: files(dbPolicy("b", "api", ""))},
		{Decides: true},
		{Do: api.DoDelete, Files: files(dbPolicy("b", "api", ""))},
	} {
		states = append(states, c.dump())
		if result := c.apply(r); result.Undo != fmt.Sprint("bulkhead undo ", result.Change) {
			t.Fatalf("got %+v, want an undo command", result)
		}
	}
	for i := range states {
		c.apply(undoing(0))
		c.wantObjects(states[len(states)-1-i])
	}
	c.wantRefusal(undoing(0), "no change left")
}

func TestUndoNamesConflict(t *testing.T) {
	c := newCluster(t)
	first := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", "")), Mode: "learn"})
	second := c.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"shop/db"}})
	c.apply(api.ApplyRequest{Files: files(dbPolicy("later", "web", ""))})

	c.wantRefusal(undoing(first.Change), command.Undo(second.Change).String())
	c.apply(undoing(second.Change))
	c.apply(undoing(first.Change))
	c.awaitPolicies("later enforce kubernetes web")
}

func TestConflictAdvisesOnlyAnUndoThatWorks(t *testing.T) {
	c := newCluster(t)
	var changes []uint64
	for _, client := range []string{"api", "web"} {
		changes = append(changes, c.apply(api.ApplyRequest{Files: files(dbPolicy("db", client, ""))}).Change)
	}
	deletion := c.apply(api.ApplyRequest{Do: api.DoDelete, Files: files(dbPolicy("db", "web", ""))})
	again := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "mq", ""))})
	c.wantRefusal(undoing(changes[1]), "revert the latest of them first: "+command.Undo(again.Change).String())

	c.apply(undoing(again.Change))
	c.wantRefusal(undoing(changes[1]), "to revert that one first: "+command.Undo(deletion.Change).String())

	c.put(dbPolicy("db", "mq", ""))
	c.wantRefusal(undoing(changes[1]), "policy history")
}

func TestUndoOfAnotherTool(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "api", ""))
	c.put(dbPolicy("db", "web", ""))
	c.awaitPolicies("db enforce kubernetes web")
	c.wantRefusal(undoing(0), "no change left")

	c.apply(undoing(c.node.Kubernetes.ObjectHistory(t.Context()).Changes[0].Number))
	c.awaitPolicies("db enforce kubernetes api")
}

func TestUndoOfPruningWarnsOfTheSource(t *testing.T) {
	for metadata, warns := range map[string]bool{"": false, ", labels: {kustomize.toolkit.fluxcd.io/name: store}": true} {
		c := newCluster(t, dbPolicy("db", "api", metadata))
		c.awaitPolicies("db enforce kubernetes api")
		c.server.Delete(t, dbPolicy("db", "api", metadata))
		c.awaitPolicies()

		result := c.apply(undoing(c.node.Kubernetes.ObjectHistory(t.Context()).Changes[0].Number))
		c.awaitPolicies("db enforce kubernetes api")
		if got := strings.Contains(strings.Join(result.Warnings, "\n"), `was applied by Flux ("store")`); got != warns {
			t.Errorf("metadata %q: got the warnings %q", metadata, result.Warnings)
		}
	}
}

func TestUndoOfRemovedAnnotationWarnsOfTheSource(t *testing.T) {
	const tracked = ", labels: {kustomize.toolkit.fluxcd.io/name: store}"
	const owned = ", managedFields: [{manager: kustomize-controller, fieldsV1: {'f:spec': {}}}]"
	c := newCluster(t, dbPolicy("db", "api", tracked+owned))
	name := api.PolicyName{Kind: "Policy", Namespace: "shop", Name: "db"}
	before := dbPolicy("db", "api", tracked+", annotations: {bulkhead.dev/workload-mode: enforce}")
	at := time.Now().Add(-time.Minute)
	n := uint64(at.Unix())
	c.objectHistory = &api.ObjectHistory{Since: n - 1, Changes: []api.ObjectChange{
		{Number: n, Time: at, Policies: []api.PolicyEdit{{PolicyName: name, Before: before}}},
	}}

	if result := c.apply(undoing(n)); !strings.Contains(strings.Join(result.Warnings, "\n"), `is applied by Flux ("store")`) {
		t.Errorf("got the warnings %q", result.Warnings)
	}
}

func TestUndoOfRemovedModesWarnsOfTheSource(t *testing.T) {
	const ofFlux = ", labels: {kustomize.toolkit.fluxcd.io/name: store}, " +
		"managedFields: [{manager: kustomize-controller, fieldsV1: {'f:metadata': {'f:labels': {'f:kustomize.toolkit.fluxcd.io/name': {}}}}}]"
	for metadata, want := range map[string]int{ofFlux: 1, "": 0} {
		c := newCluster(t, "{apiVersion: v1, kind: Namespace, metadata: {name: git"+metadata+"}}")
		at := time.Now().Add(-time.Minute)
		n := uint64(at.Unix())
		c.objectHistory = &api.ObjectHistory{Since: n - 1, Changes: []api.ObjectChange{{Number: n, Time: at, Modes: []api.ModeEdit{
			{ModeLabel: api.ModeLabel{Namespace: "git"}, Before: "enforce"},
			{ModeLabel: api.ModeLabel{Namespace: "git", Service: "db"}, Before: "alert"},
		}}}}

		warnings := c.apply(undoing(n)).Warnings
		if got := strings.Count(strings.Join(warnings, "\n"), `is applied by Flux ("store")`); got != want {
			t.Errorf("got the warnings %q, want %d about Flux", warnings, want)
		}
	}
}

func TestUndoRestoresModeByCommand(t *testing.T) {
	c := newCluster(t)
	db := []string{"shop/db"}
	if _, err := c.node.Query.Apply(t.Context(), api.ApplyRequest{Mode: "learn", Services: db}); err != nil {
		t.Fatal(err)
	}
	c.apply(api.ApplyRequest{Mode: "enforce", Services: db})
	c.apply(undoing(0))
	c.wantRefusal(undoing(0), "no change left")
	if got, err := c.backend.modesByCommand(t.Context(), db); err != nil || got["shop/db"] != "learn" {
		t.Errorf("got %v, %v; want mode learn", got, err)
	}
}

func TestUndoWithdrawsDecisions(t *testing.T) {
	c := newCluster(t)
	key := c.node.Observer.Edges()[0].Key
	decisions := &api.Decisions{Accept: []api.Connection{patch.NameOf(key)}}
	change := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", "")), Decisions: decisions}).Change
	if e, _ := c.node.Observer.Graph.Edge(key); !e.Decision.Accepted {
		t.Fatalf("got %+v, want the edge accepted", e.Decision)
	}

	// The number in the daemon's policy history names the same change.
	result := c.apply(undoing(c.node.Kubernetes.ObjectHistory(t.Context()).Changes[0].Number))
	if e, _ := c.node.Observer.Graph.Edge(key); result.Undone != change || e.Decision.Accepted {
		t.Errorf("got %+v and %+v, want change %d undone and no decision", result, e.Decision, change)
	}
}

// TestUndoRevertsWholeStep activates a policy and deletes its shadow in one request, as a step of "protect" does.
func TestUndoRevertsWholeStep(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "api", ""))
	narrower := files(dbPolicy("db", "web", ""))
	c.apply(api.ApplyRequest{Files: narrower, Shadow: true})
	before := c.dump()

	shadows := []api.PolicyName{{Kind: "Policy", Namespace: "shop", Name: "db.shadow"}}
	c.apply(api.ApplyRequest{Files: narrower, Shadows: shadows})
	c.awaitPolicies("db enforce kubernetes web")
	c.apply(undoing(0))
	c.wantObjects(before)
}

// A step that names a shadow without its suffix must not succeed and leave the object behind.
func TestStepWithUnknownShadowIsRefused(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "api", ""))
	narrower := files(dbPolicy("db", "web", ""))
	c.apply(api.ApplyRequest{Files: narrower, Shadow: true})
	before := c.dump()

	shadows := []api.PolicyName{{Kind: "Policy", Namespace: "shop", Name: "db"}}
	if _, err := c.client.Apply(t.Context(), api.ApplyRequest{Files: narrower, Shadows: shadows}); !api.HasCode(err, api.NotFound) {
		t.Errorf("got %v, want that the shadow is not found", err)
	}
	c.wantObjects(before)
}

func TestUndoFollowsMovedRules(t *testing.T) {
	document := func(meta, spec string) string {
		return "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {namespace: shop, " + meta +
			"}, spec: {podSelector: {matchLabels: {app: db}}, " + spec + "}}"
	}
	const allowed = "{ports: [{port: 7000, protocol: TCP}]}"
	separate := document("name: extra, annotations: {bulkhead.dev/separate: 'true'}", "isolate: false, ingress: ["+allowed+"]")
	first := document("name: db", "ingress: [{ports: [{port: 5432, protocol: TCP}]}, "+allowed+"]")

	c := newCluster(t)
	allow := c.apply(api.ApplyRequest{Files: files(separate)})
	deletion := api.PolicyText{PolicyName: api.PolicyName{Kind: "Policy", Namespace: "shop", Name: "extra"}, Before: separate}
	c.apply(api.ApplyRequest{Files: files(first), Edits: []api.PolicyText{deletion}})
	c.apply(undoing(allow.Change))
	if got := c.dump(); strings.Contains(got, "7000") || !strings.Contains(got, "5432") {
		t.Errorf("got the objects\n%s\nwant only the rule for port 5432", got)
	}
}

type deniedTunnel struct{}

func (deniedTunnel) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, api.Errorf(api.Denied, "pods is forbidden")
}

func TestUndoByTeam(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "api", ""))
	before := c.dump()
	shop := func() string { return "shop" }
	c.client = api.NewClientWithTransport("test",
		New(c.backend.kube, deniedTunnel{}, Options{Scope: shop, DefaultNamespace: shop, Warn: t.Logf, Now: time.Now}))
	c.setFailure(func(r *http.Request) int {
		if strings.HasPrefix(r.URL.Path, configMaps(policyhistory.CentralJournal)) {
			return http.StatusForbidden
		}
		return 0
	})

	result := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "web", ""), dbPolicy("a", "api", ""))})
	if want := fmt.Sprintf("bulkhead undo %d -n shop", result.Change); result.Undo != want {
		t.Errorf("got %+v, want %s", result, want)
	}
	c.apply(undoing(0))
	c.wantObjects(before)

	// The journal of a namespace has no say beyond that namespace's policies.
	elsewhere := strings.Replace(dbPolicy("x", "api", ""), "shop", "billing", 1)
	name := func(namespace string) api.PolicyName {
		return api.PolicyName{Kind: "Policy", Namespace: namespace, Name: "x"}
	}
	for _, tt := range []struct {
		entry policyhistory.Entry
		want  string
	}{
		{policyhistory.Entry{Modes: []api.ModeEdit{{ModeLabel: api.ModeLabel{Namespace: "shop"}, Before: "learn"}}}, "not known"},
		{policyhistory.Entry{Policies: []api.PolicyText{{PolicyName: name("billing"), Before: elsewhere}}}, "not known"},
		{policyhistory.Entry{Policies: []api.PolicyText{{PolicyName: name("shop"), Before: elsewhere}}}, "damaged"},
	} {
		tt.entry.Number = result.Change
		if err := c.backend.updateJournal(t.Context(), "shop", func(j *journal) { j.entries = []policyhistory.Entry{tt.entry} }); err != nil {
			t.Fatal(err)
		}
		c.wantRefusal(undoing(result.Change), tt.want)
	}
}

// The later change is a commit that has also edited another namespace.
func TestAdvisedUndoKeepsTheNamespace(t *testing.T) {
	inPay := func(client string) string { return strings.Replace(dbPolicy("db", client, ""), "shop", "pay", 1) }
	c := newCluster(t, "{apiVersion: v1, kind: Namespace, metadata: {name: pay}}", dbPolicy("db", "mq", ""), inPay("new"))
	edit := func(namespace, before string) api.PolicyEdit {
		return api.PolicyEdit{PolicyName: api.PolicyName{Kind: "Policy", Namespace: namespace, Name: "db"}, Before: before}
	}
	start := time.Now().Add(-time.Minute)
	first := uint64(start.Unix())
	c.objectHistory = &api.ObjectHistory{Since: first - 1, Changes: []api.ObjectChange{
		{Number: first + 10, Time: start.Add(10 * time.Second), Policies: []api.PolicyEdit{edit("shop", dbPolicy("db", "web", "")), edit("pay", inPay("old"))}},
		{Number: first, Time: start, Policies: []api.PolicyEdit{edit("shop", "")}},
	}}

	c.backend.options.Scope = func() string { return "shop" }
	c.wantRefusal(undoing(first), "to revert that one first: "+command.Undo(first+10).In("shop").String())
}
