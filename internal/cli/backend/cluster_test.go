package backend

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func names(name string) []api.PolicyName {
	return []api.PolicyName{{Kind: "Policy", Namespace: "shop", Name: name}}
}

func TestChangesBecomeObjects(t *testing.T) {
	const db = "Policy shop/db"
	for name, tt := range map[string]struct {
		request  api.ApplyRequest
		result   string // created, changed, unchanged, removed, modes
		policies []string
	}{
		"create": {api.ApplyRequest{Files: files(dbPolicy("db", "a", ""), dbPolicy("new", "b", ""))}, "[Policy shop/new] [] [" + db + "] [] []",
			[]string{"db enforce kubernetes a", "new enforce kubernetes b"}},
		"update": {api.ApplyRequest{Files: files(dbPolicy("db", "b", ""))}, "[] [" + db + "] [] [] []", []string{"db enforce kubernetes b"}},
		"delete": {api.ApplyRequest{Do: api.DoDelete, Names: names("db")}, "[] [] [] [" + db + "] []", nil},
		"prune": {api.ApplyRequest{Prune: true, Files: files(dbPolicy("new", "b", ""))}, "[Policy shop/new] [] [] [" + db + "] []",
			[]string{"new enforce kubernetes b"}},
		"shadow": {api.ApplyRequest{Shadow: true, Files: files(dbPolicy("db", "b", ""))}, "[Policy shop/db.shadow (shadow)] [] [] [] []",
			[]string{"db enforce kubernetes a", "db.shadow shadow kubernetes b"}},
		"shadow in the file": {api.ApplyRequest{Files: files(strings.Replace(dbPolicy("db", "b", ""), "spec: {", "spec: {mode: shadow, ", 1))},
			"[Policy shop/db.shadow (shadow)] [] [] [] []", []string{"db enforce kubernetes a", "db.shadow shadow kubernetes b"}},
		"with a mode": {api.ApplyRequest{Mode: "enforce", Files: files(dbPolicy("db", "b", ""))}, "[] [" + db + "] [] [] [shop/db: default → enforce]",
			[]string{"db enforce kubernetes b"}},
		"namespace": {api.ApplyRequest{ModeLabels: []api.ModeLabel{{Namespace: "shop", Mode: "enforce"}}}, "[] [] [] [] [namespace shop: default → enforce]",
			[]string{"db enforce kubernetes a"}},
		"all services": {api.ApplyRequest{Mode: "enforce", Services: []string{"*"}}, "[] [] [] [] [namespace shop: default → enforce]",
			[]string{"db enforce kubernetes a"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, dbPolicy("db", "a", ", labels: {owner: other}"))
			before := c.dump()
			r := c.apply(tt.request)
			if got := fmt.Sprint(r.Created, r.Changed, r.Unchanged, r.Removed, r.Modes); got != tt.result {
				t.Errorf("got %s, want %s", got, tt.result)
			}
			c.awaitPolicies(tt.policies...)
			if n := c.node.Desired.Snapshot().Generation; n != 0 {
				t.Errorf("the node stored generation %d", n)
			}

			policyHistory, err := c.client.History(t.Context(), 0)
			if err != nil || len(policyHistory) == 0 {
				t.Fatal(policyHistory, err)
			}
			start := policyHistory[len(policyHistory)-1].Number - 1
			c.apply(api.ApplyRequest{Do: api.DoRollback, Generation: &start})
			if after := c.dump(); after != before {
				t.Errorf("after the rollback:\n%s\nwant:\n%s", after, before)
			}
		})
	}
}

func TestRollbackRevertsTheLatestChangeOfAnyClient(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "a", ""))
	if _, err := c.client.Preview(t.Context(), api.ApplyRequest{Do: api.DoRollback}); !api.HasCode(err, api.NotFound) {
		t.Fatalf("the objects that the node found at its start count as a change: %v", err)
	}
	if _, err := c.node.Query.SetMode(t.Context(), api.ServiceMode{Service: "shop/web", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	for _, role := range []string{"b", "c"} {
		c.put(dbPolicy("db", role, ""))
		c.awaitPolicies("db enforce kubernetes " + role)
	}
	c.node.Kubernetes.CatchUp(t.Context())
	c.apply(api.ApplyRequest{Do: api.DoRollback})
	c.awaitPolicies("db enforce kubernetes b")
}

func TestPromote(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "a", ""))
	c.apply(api.ApplyRequest{Shadow: true, Files: files(dbPolicy("db", "b", ""))})
	if _, err := c.client.Apply(t.Context(), api.ApplyRequest{Do: api.DoPromote, Names: names("db.shadow")}); !api.HasCode(err, api.Conflict) {
		t.Errorf("without evidence: %v", err)
	}
	c.apply(api.ApplyRequest{Do: api.DoPromote, Names: names("db.shadow"), Now: true})
	c.awaitPolicies("db enforce kubernetes b")
}

func TestRefusedChangesLeaveNothingBehind(t *testing.T) {
	two := api.ApplyRequest{Files: files(dbPolicy("db", "b", ""), dbPolicy("new", "b", "")), Mode: "enforce", Services: []string{"shop/db"}}
	for name, tt := range map[string]struct {
		request api.ApplyRequest
		fail    func(*http.Request) bool
		want    string
	}{
		"no permission":       {two, func(r *http.Request) bool { return r.Method == http.MethodPatch }, "Forbidden; nothing was changed"},
		"fails after dry run": {two, func(r *http.Request) bool { return r.Method == http.MethodPatch && !r.URL.Query().Has("dryRun") }, "nothing was changed"},
		"stale preview":       {api.ApplyRequest{Files: two.Files, Token: "old"}, nil, "out of date"},
		"invalid":             {api.ApplyRequest{Files: files(dbPolicy("new", "b", ""), dbPolicy("db", "b", ", bogus: 1"))}, nil, "policies.yaml:8:"},
		"unknown namespace":   {api.ApplyRequest{Mode: "enforce", Services: []string{"shpo/db"}}, nil, "Not Found"},
		"path as a namespace": {api.ApplyRequest{Mode: "enforce", Services: []string{"../db"}}, nil, "not the name of a namespace"},
		"unknown policy":      {api.ApplyRequest{Do: api.DoDelete, Names: append(names("db"), names("other")...)}, nil, "shop/other: not found"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, dbPolicy("db", "a", ""))
			before := c.dump()
			c.setFailure(func(r *http.Request) int {
				if tt.fail != nil && tt.fail(r) {
					return http.StatusForbidden
				}
				return 0
			})
			if _, err := c.client.Apply(t.Context(), tt.request); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
			if after := c.dump(); after != before {
				t.Errorf("got:\n%s\nwant:\n%s", after, before)
			}
		})
	}
}

func TestManagedObjectsGetAPatch(t *testing.T) {
	const head = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata:\n  name: db\n  namespace: shop\n"
	for metadata, tool := range map[string]string{
		", annotations: {argocd.argoproj.io/tracking-id: 'store:bulkhead.dev/Policy:shop/db'}": `Argo CD ("store")`,
		", labels: {kustomize.toolkit.fluxcd.io/name: store}":                                  `Flux ("store")`,
	} {
		c := newCluster(t, dbPolicy("db", "a", metadata), "{apiVersion: v1, kind: Namespace, metadata: {name: git"+metadata+"}}")
		before := c.dump()
		for patch, request := range map[string]api.ApplyRequest{
			patchHint + head + "spec:\n  ingress:\n  - from:\n    - podSelector:\n        matchLabels:\n          role: b\n": {Files: files(dbPolicy("db", "b", ""))},
			"$patch: delete\n" + head: {Do: api.DoDelete, Names: names("db")},
			namespaceHint + "apiVersion: v1\nkind: Namespace\nmetadata:\n  annotations:\n    mode.bulkhead.dev/db: alert\n  name: git\n": {Mode: "alert", Services: []string{"git/db"}},
		} {
			_, err := c.client.Apply(t.Context(), request)
			var refusal *api.Error
			if !errors.As(err, &refusal) || refusal.Patch != patch || !strings.Contains(refusal.Message, "managed by "+tool) {
				t.Errorf("%s: got %#v, want the patch\n%s", tool, err, patch)
			}
		}
		if after := c.dump(); after != before {
			t.Errorf("%s: changed to\n%s", tool, after)
		}
	}
}

func TestUnconfirmedChangeIsRolledBack(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "a", ""))
	change := func(role, within string) uint64 {
		return c.apply(api.ApplyRequest{Files: files(dbPolicy("db", role, "")), ConfirmWithin: within}).Pending.Generation
	}
	if _, err := c.client.Confirm(t.Context(), api.ConfirmRequest{Generation: change("kept", "1h")}); err != nil {
		t.Fatal(err)
	}
	kept := c.dump()
	for name, end := range map[string]func(number uint64) error{
		"declined": func(n uint64) error {
			_, err := c.client.Apply(t.Context(), api.ApplyRequest{Do: api.DoRollback, Pending: n})
			return err
		},
		"the command ends": func(uint64) error { return c.backend.Close() },
	} {
		if err := end(change("b", "1h")); err != nil || c.dump() != kept {
			t.Errorf("%s: %v:\n%s", name, err, c.dump())
		}
		c.awaitPolicies("db enforce kubernetes kept")
	}
	change("late", "1s")
	next := api.ApplyRequest{Files: files(dbPolicy("db", "b", "")), ConfirmWithin: "1h"}
	wait.For(t, "the end of the rollback", func() error { return c.backend.pending.Admit(&next) })
	if got := c.dump(); got != kept {
		t.Errorf("after the deadline, got\n%s\nwant\n%s", got, kept)
	}
	c.awaitPolicies("db enforce kubernetes kept")

	c.backend.options.Attended = false
	if _, err := c.client.Apply(t.Context(), next); !api.HasCode(err, api.BadRequest) {
		t.Errorf("with no process to roll it back: %v", err)
	}
}

func TestModeReplacesOneSetByCommand(t *testing.T) {
	c := newCluster(t)
	if _, err := c.node.Query.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	is, err := c.client.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: "enforce"})
	if err != nil || is.Mode != "enforce" || is.ByCommand || !strings.Contains(c.dump(), `"mode.bulkhead.dev/db":"enforce"`) {
		t.Errorf("%+v, %v:\n%s", is, err, c.dump())
	}
}

func TestEmergencySwitchWritesNoObject(t *testing.T) {
	c := newCluster(t)
	c.setFailure(func(*http.Request) int { return http.StatusForbidden })
	if _, err := c.client.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil || !c.node.Desired.Snapshot().Modes.Emergency() {
		t.Errorf("the switch is off: %v", err)
	}
}

func TestExportAndRelease(t *testing.T) {
	c := newCluster(t)
	for _, r := range []api.ApplyRequest{{Files: files(dbPolicy("db", "a", "")), Mode: "enforce"}, {Files: files(dbPolicy("db", "b", "")), Shadow: true}} {
		if _, err := c.node.Query.Apply(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	export := func() *Export {
		e, err := c.backend.Export(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	if _, err := c.backend.Release(t.Context(), export()); !api.HasCode(err, api.Conflict) {
		t.Fatalf("released without objects: %v", err)
	}
	text, err := export().YAML()
	if err != nil || strings.Contains(text, "kind: Namespace") || !strings.Contains(text, "shop/db: default → enforce") {
		t.Fatalf("%v: want the mode, but no Namespace, in\n%s", err, text)
	}
	for doc := range strings.SplitSeq(text, "---\n") {
		c.put(doc)
	}
	c.awaitPolicies("db enforce api a", "db shadow api b", "db.shadow shadow kubernetes b")
	if _, err := c.backend.Release(t.Context(), export()); err == nil || !strings.Contains(err.Error(), "node node2 may not have") {
		t.Fatalf("released while a node is cut off from the API server: %v", err)
	}
	c.otherNode = api.Kubernetes{Reached: true, Synced: true}
	if names, err := c.backend.PreviewRelease(t.Context(), export()); err != nil || len(names) == 0 {
		t.Errorf("got the preview %q, %v; want the stored copies", names, err)
	}
	if _, err := c.backend.Release(t.Context(), export()); err != nil {
		t.Fatal(err)
	}
	// There is no wait: the objects take over in the same step.
	if got, want := c.policies(), []string{"db enforce kubernetes a", "db.shadow shadow kubernetes b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	modes, _ := c.client.Modes(t.Context())
	if !export().Empty() || !slices.ContainsFunc(modes, func(m api.ServiceMode) bool { return m.Service == "shop/db" && m.Mode == "enforce" }) {
		t.Errorf("after the release: %+v", modes)
	}
}

func TestApplyKeepsKeysOfOtherWriters(t *testing.T) {
	decoded := func(metadata string) *object {
		o, err := decode(dbPolicy("db", "a", metadata))
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	live := applied(nil, decoded(", labels: {old: x, kept: x}"))
	live.Labels["foreign"] = "x"
	live = applied(live, decoded(", labels: {kept: x, foreign: x}")) // as read back from the cluster
	if got := applied(live, decoded(", labels: {new: x}")).Labels; fmt.Sprint(got) != "map[foreign:x new:x]" {
		t.Errorf("labels: %v", got)
	}
}

func TestOwnership(t *testing.T) {
	const (
		release  = "annotations: {meta.helm.sh/release-name: store}"
		setsMode = `labels: {bulkhead.dev/mode: learn}, managedFields: [{manager: %s, fieldsV1: {"f:metadata": {"f:labels": {"f:bulkhead.dev/mode": {}}}}}]`
	)
	for _, tt := range []struct{ kind, metadata, want string }{
		{"Policy", "managedFields: [{manager: argocd-controller}]", "Argo CD"},
		{"NetworkPolicy", release, `Helm ("store")`},
		{"NetworkPolicy", "labels: {app.kubernetes.io/managed-by: Helm}", ""}, // helm template | kubectl apply
		{"Namespace", "managedFields: [{manager: argocd-controller}]", ""},    // CreateNamespace=true
		{"Namespace", fmt.Sprintf(setsMode, "argocd-controller"), "Argo CD"},  // managedNamespaceMetadata
		{"Namespace", release + ", managedFields: [{manager: helm}]", ""},
		{"Namespace", release + ", " + fmt.Sprintf(setsMode, "helm"), `Helm ("store")`},
	} {
		var before object
		if err := yaml.Unmarshal(fmt.Appendf(nil, "{kind: %s, metadata: {name: a, %s}}", tt.kind, tt.metadata), &before); err != nil {
			t.Fatal(err)
		}
		after := before.clone()
		after.setMode("", "alert")
		if got := managedBy(edit{&before, after}); got != tt.want {
			t.Errorf("%s with %s: managed by %q, want %q", tt.kind, tt.metadata, got, tt.want)
		}
	}
}

func TestRetiredNamespaceCanBeReleased(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/reference/earlier-releases.md")
	if err != nil || !strings.Contains(string(guide), removeMarks) {
		t.Errorf("the manual lacks the patch %s: %v", removeMarks, err)
	}
	for metadata, want := range map[string]bool{
		"annotations: {argocd.argoproj.io/tracking-id: 'a:/Namespace:a/a', argocd.argoproj.io/sync-options: 'Prune=false,Delete=false'}": true,
		"labels: {kustomize.toolkit.fluxcd.io/name: a}, annotations: {kustomize.toolkit.fluxcd.io/prune: disabled}":                      true,
		"labels: {kustomize.toolkit.fluxcd.io/name: a}": false,
	} {
		text, err := yaml.YAMLToJSON([]byte("{kind: Namespace, metadata: {name: a, " + metadata + "}}"))
		if err != nil {
			t.Fatal(err)
		}
		setMode := func(text []byte) error {
			var before object
			if err := yaml.Unmarshal(text, &before); err != nil {
				t.Fatal(err)
			}
			after := before.clone()
			after.setMode("db", "alert")
			return checkManaged([]edit{{&before, after}})
		}
		if err := setMode(text); err == nil || strings.Contains(err.Error(), removeMarks) != want {
			t.Errorf("%s: got %v, want a refusal; with the patch: %t", metadata, err, want)
		}
		if text, err = jsonpatch.MergePatch(text, []byte(removeMarks)); err != nil || setMode(text) != nil {
			t.Errorf("%s: got %s and %v after the patch, want an unmanaged Namespace", metadata, text, err)
		}
	}
}

func TestOnlyIgnoresEarlierPolicies(t *testing.T) {
	other := strings.Replace(dbPolicy("other", "a", ""), "shop", "bank", 1)
	c := newCluster(t, "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: open, namespace: shop}\nspec: {podSelector: {}, ingress: [{}]}", other)
	for namespace, want := range map[string]string{"": "[Policy bank/other NetworkPolicy shop/open]", "shop": "[NetworkPolicy shop/open]"} {
		p, err := c.client.Preview(api.WithNamespace(t.Context(), namespace), api.ApplyRequest{Kubernetes: true, Prune: true, Files: files(dbPolicy("db", "a", ""))})
		if err != nil || fmt.Sprint(p.Removed) != want || len(p.Denies) != 2 {
			t.Errorf("namespace %q: removed %v, want %s; denies %v, error %v", namespace, p.Removed, want, p.Denies, err)
		}
	}
}

// A policy that is meant for mode alert must not be enforced until the Namespace is patched.
func TestOrderOfModeAndPolicy(t *testing.T) {
	for mode, want := range map[string]string{"alert": http.MethodPatch, "enforce": http.MethodPost} {
		c := newCluster(t)
		var first atomic.Value
		c.setFailure(func(r *http.Request) int {
			if q := r.URL.Query(); q.Has("fieldManager") && !q.Has("dryRun") {
				first.CompareAndSwap(nil, r.Method)
			}
			return 0
		})
		c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "a", "")), Mode: mode, Services: []string{"shop/db"}})
		if got := first.Load(); got != want {
			t.Errorf("mode %s: the first write is %v, want %s", mode, got, want)
		}
	}
}

// The same holds if a command has set mode enforce, and that mode returns if the policy cannot be written.
func TestOverrideEndsBeforePolicyIsWritten(t *testing.T) {
	db := identity.Service{Namespace: "shop", Name: "db"}
	for status, want := range map[int]policy.Mode{0: policy.AlertMode, http.StatusForbidden: policy.Enforce} {
		c := newCluster(t)
		if _, err := c.node.Query.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: "enforce"}); err != nil {
			t.Fatal(err)
		}
		before := c.dump()
		c.setFailure(func(r *http.Request) int {
			if r.Method != http.MethodPost || r.URL.Query().Has("dryRun") {
				return 0
			}
			if mode := c.node.Desired.Snapshot().Modes.Of(db); mode != policy.AlertMode {
				t.Errorf("the policy is written in mode %s", mode)
			}
			return status
		})
		_, err := c.client.Apply(t.Context(), api.ApplyRequest{Files: files(dbPolicy("db", "a", "")), Mode: "alert", Services: []string{"shop/db"}})
		if failed, got := status != 0, c.node.Desired.Snapshot().Modes.Of(db); got != want || (err != nil) != failed || (c.dump() == before) != failed {
			t.Errorf("status %d: mode %s, error %v, objects:\n%s", status, got, err, c.dump())
		}
	}
}

// The daemon must not restore mode enforce before the plugin has removed a policy that was meant for mode alert.
func TestOverrideReturnsAfterUnconfirmedPolicy(t *testing.T) {
	c := newCluster(t)
	if _, err := c.node.Query.SetMode(t.Context(), api.ServiceMode{Service: "shop/db", Mode: "enforce"}); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "a", "")), Mode: "alert", Services: []string{"shop/db"}, ConfirmWithin: "1h"})
	// The plugin's hour begins after it has waited twice for the daemon.
	earliest := start.Add(time.Hour + 2*settleTime)
	if removal := c.backend.pending.done.cleared.Pending; removal == nil || removal.Deadline.Before(earliest) {
		t.Errorf("the daemon's pending change is %+v, want a deadline after %v", removal, earliest)
	}
}

// A pending change follows the same rules whether a daemon stores it or the Kubernetes API.
func TestPendingRules(t *testing.T) {
	for _, objects := range []bool{false, true} {
		c := newCluster(t)
		apply, confirm := c.node.Query.Apply, c.node.Desired.Confirm
		if objects {
			apply, confirm = c.client.Apply, c.client.Confirm
		}
		r, err := apply(t.Context(), api.ApplyRequest{Files: files(dbPolicy("db", "a", "")), Mode: "enforce", Services: []string{"shop/db", "shop/web"}, ConfirmWithin: "1h"})
		if err != nil {
			t.Fatal(err)
		}
		n := r.Pending.Generation
		for _, step := range []struct {
			request api.ApplyRequest
			refusal string
		}{
			{api.ApplyRequest{Files: files(dbPolicy("new", "a", ""))}, "waits for confirmation"},
			{api.ApplyRequest{Do: api.DoRollback, Generation: &n}, "waits for confirmation"},
			{api.ApplyRequest{Do: api.DoRollback, Pending: n + 1}, "nothing was undone"},
			{api.ApplyRequest{Mode: "alert", Services: []string{"shop/web"}}, ""},
			{api.ApplyRequest{Do: api.DoRollback}, ""},
		} {
			if _, err := apply(t.Context(), step.request); (err == nil) != (step.refusal == "") || !strings.Contains(fmt.Sprint(err), step.refusal) {
				t.Errorf("objects %v: %+v: %v, want %q", objects, step.request, err, step.refusal)
			}
		}
		if _, err := confirm(t.Context(), api.ConfirmRequest{Generation: n}); !strings.Contains(fmt.Sprint(err), "was rolled back") {
			t.Errorf("objects %v: a late confirmation: %v", objects, err)
		}
		c.awaitPolicies()
		wait.For(t, "the modes", func() error {
			m := c.node.Desired.Snapshot().Modes
			if db, web := m.Of(identity.Service{Namespace: "shop", Name: "db"}), m.Of(identity.Service{Namespace: "shop", Name: "web"}); db != m.Default || web != policy.AlertMode {
				return fmt.Errorf("objects %v: db is in %s, web in %s", objects, db, web)
			}
			return nil
		})
	}
}

func TestRollbackInNamespaceLeavesOthers(t *testing.T) {
	c := newCluster(t)
	c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "a", ""))})
	if _, err := c.node.Query.SetMode(t.Context(), api.ServiceMode{Service: "*", Mode: "learn"}); err != nil {
		t.Fatal(err)
	}
	c.backend.options.Scope = func() string { return "shop" }
	c.apply(api.ApplyRequest{Do: api.DoRollback})
	if c.awaitPolicies(); !c.node.Desired.Snapshot().Emergency() {
		t.Error("the emergency switch was rolled back")
	}
}
