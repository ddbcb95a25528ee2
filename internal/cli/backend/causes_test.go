package backend

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// nameUser makes the plugin report the user that it impersonates, because the API server of the tests knows none.
func (c *cluster) nameUser() {
	c.setFailure(func(r *http.Request) int {
		if strings.HasSuffix(r.URL.Path, "/selfsubjectreviews") {
			return http.StatusNotFound
		}
		return 0
	})
}

func TestChangeHasOneAuthor(t *testing.T) {
	c := newCluster(t, dbPolicy("db", "api", ""))
	c.nameUser()
	c.apply(api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Kind: "Policy", Namespace: "shop", Name: "db"}}})
	user := c.backend.kube.User(t.Context())

	list, err := c.client.History(t.Context(), 1)
	if err != nil || len(list) != 1 || list[0].Who != user || user == "" {
		t.Fatalf("the list has %+v, %v; want a change by %q", list, err, user)
	}
	g, err := c.client.Generation(t.Context(), list[0].Number)
	if err != nil || g.Who != user || !strings.Contains(g.Changes[0].Before, "role: api") {
		t.Errorf("the single change is %+v, %v; want that user and the deleted text", g, err)
	}
	wait.For(t, "the recorded change", func() error {
		page, err := c.client.Records(t.Context(), api.RecordQuery{Kind: api.RecordChanges})
		if n := len(page.Changes); err == nil && (n == 0 || page.Changes[n-1].Who != user) {
			err = fmt.Errorf("got %+v", page.Changes)
		}
		return err
	})
}

func TestEachWriteExplainsOneEdit(t *testing.T) {
	now, name := time.Now(), api.PolicyName{Kind: "Policy", Namespace: "shop", Name: "db"}
	deletion := &cause{Entry: &policyhistory.Entry{Began: now.Add(-5 * time.Minute), Time: now, Policies: []api.PolicyText{{PolicyName: name, Before: "old"}}}}
	seen := func(ago time.Duration, manager string, removed bool) api.ObjectChange {
		return api.ObjectChange{Time: now.Add(-ago), Who: manager, Policies: []api.PolicyEdit{{PolicyName: name, Before: policyhistory.OmittedText, Removed: removed}}}
	}
	changes := []api.ObjectChange{
		seen(-time.Second, "", true), // by kubectl, after the command
		seen(time.Minute, "Application shop (Argo CD)", true),
		seen(2*time.Minute, fieldManager, false),
		seen(4*time.Minute, "", true),
	}
	if got, want := slices.Concat(policyhistory.CausesOf(changes, []*cause{deletion})...), []*cause{nil, nil, nil, deletion}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestChangeBeforeARestartIsEarlierWhateverItsNumber(t *testing.T) {
	edit := []api.PolicyEdit{{PolicyName: api.PolicyName{Name: "db"}}}
	h := join(api.ObjectHistory{
		Since:   100,
		Changes: []api.ObjectChange{{Number: 101, Policies: edit}},
		Earlier: []api.ObjectChange{{Number: 102, Policies: edit}},
	}, nil)
	if followed := h.only(isFollowed).Changes; h.changes[0].Number != 101 || len(followed) != 1 || followed[0].Number != 101 {
		t.Errorf("the newest change is %d, and the followed ones are %+v; want only 101", h.changes[0].Number, followed)
	}
}

// newRestartedCluster returns a cluster whose numbers were ahead of the clock at a restart. Another tool created the policies
// a and b before it, in the changes since-2 and since-1, and then c and d, in since+1 and since+2.
func newRestartedCluster(t *testing.T) (c *cluster, since uint64) {
	c = newCluster(t, dbPolicy("a", "api", ""), dbPolicy("b", "api", ""), dbPolicy("c", "api", ""), dbPolicy("d", "api", ""))
	start := time.Now().Add(-time.Minute)
	since = uint64(start.Unix()) + 300
	created := func(name string, number uint64, second time.Duration) api.ObjectChange {
		edit := api.PolicyEdit{PolicyName: api.PolicyName{Kind: "Policy", Namespace: "shop", Name: name}}
		return api.ObjectChange{Number: number, Time: start.Add(second * time.Second), Who: "flux", Policies: []api.PolicyEdit{edit}}
	}
	c.objectHistory = &api.ObjectHistory{
		Since:   since,
		Changes: []api.ObjectChange{created("d", since+2, 5), created("c", since+1, 2)},
		Earlier: []api.ObjectChange{created("b", since-1, -1), created("a", since-2, -2)},
	}
	return c, since
}

func TestRollbackDoesNotCrossARestart(t *testing.T) {
	c, since := newRestartedCluster(t)
	for _, to := range []uint64{since - 2, since - 1} {
		_, err := c.client.Preview(t.Context(), api.ApplyRequest{Do: api.DoRollback, Generation: &to})
		if err == nil || !strings.Contains(err.Error(), "the oldest to go back to is") {
			t.Errorf("rollback to since-%d: got %v, want a refusal", since-to, err)
		}
	}

	current := since + 1
	c.apply(api.ApplyRequest{Do: api.DoRollback, Generation: &current})
	c.awaitPolicies("a enforce kubernetes api", "b enforce kubernetes api", "c enforce kubernetes api")
}

func TestChangesAroundARestartCanBeShown(t *testing.T) {
	c, since := newRestartedCluster(t)
	for _, row := range c.wantPolicyHistory(since+2, since+1, since-1, since-2) {
		if g, err := c.client.Generation(t.Context(), row.Number); err != nil || g.Number != row.Number {
			t.Errorf("change %d: got %+v, %v", row.Number, g, err)
		}
	}
}

// wantPolicyHistory requires the numbers of the newest rows, and returns those rows.
func (c *cluster) wantPolicyHistory(want ...uint64) []api.Generation {
	c.t.Helper()
	list, err := c.client.History(c.t.Context(), len(want))
	if err != nil || !slices.EqualFunc(list, want, func(g api.Generation, n uint64) bool { return g.Number == n }) {
		c.t.Fatalf("got %+v, %v; want the numbers %v", list, err, want)
	}
	return list
}

// swap exchanges the rules of two policies. One is written twice, so a daemon sees two changes, whose numbers it returns.
func (c *cluster) swap() (result api.ApplyResult, parts []uint64) {
	c.t.Helper()
	earlier := len(c.node.Kubernetes.ObjectHistory(c.t.Context()).Changes)
	result = c.apply(api.ApplyRequest{Files: files(dbPolicy("x", "web", ""), dbPolicy("z", "api", "")), Message: "swap"})
	c.awaitPolicies("x enforce kubernetes web", "z enforce kubernetes api")
	changes := c.node.Kubernetes.ObjectHistory(c.t.Context()).Changes
	for _, part := range changes[:len(changes)-earlier] {
		parts = append(parts, part.Number)
	}
	if len(parts) == 0 {
		c.t.Fatal("the daemon saw no change")
	}
	return result, parts
}

func TestCommandIsOneChange(t *testing.T) {
	for name, revert := range map[string]func(change uint64, parts []uint64) api.ApplyRequest{
		"undo of the first part": func(_ uint64, parts []uint64) api.ApplyRequest { return undoing(slices.Min(parts)) },
		"undo of the last part":  func(_ uint64, parts []uint64) api.ApplyRequest { return undoing(slices.Max(parts)) },
		"rollback":               func(uint64, []uint64) api.ApplyRequest { return api.ApplyRequest{Do: api.DoRollback} },
		"rollback to before it": func(change uint64, _ []uint64) api.ApplyRequest {
			change--
			return api.ApplyRequest{Do: api.DoRollback, Generation: &change}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, dbPolicy("x", "api", ""), dbPolicy("z", "web", ""))
			before := c.dump()
			rows, _ := c.client.History(t.Context(), 0)
			result, parts := c.swap()

			list, _ := c.client.History(t.Context(), 0)
			if row := c.wantPolicyHistory(result.Change)[0]; len(list) != len(rows)+1 || row.Changed != 2 || !strings.HasSuffix(row.Message, "(swap)") {
				t.Errorf("got %+v, want one more row, with two policies and the message", list)
			}
			c.apply(revert(result.Change, parts))
			c.wantObjects(before)
		})
	}
}

func TestCauseOfCommand(t *testing.T) {
	c := newCluster(t)
	change := c.apply(api.ApplyRequest{Files: files(dbPolicy("a", "api", ""))}).Change
	if row := c.wantPolicyHistory(change)[0]; row.Cause != "kubernetes" || row.Command != "apply" {
		t.Errorf("got the row %+v, want the cause kubernetes and the command apply", row)
	}

	part := c.node.Kubernetes.ObjectHistory(t.Context()).Changes[0].Number
	for number, want := range map[uint64]string{change: "apply", part: "kubernetes"} {
		if g, err := c.client.Generation(t.Context(), number); err != nil || g.Cause != want || g.Command != "apply" {
			t.Errorf("change %d: got %+v, %v; want the cause %s and the command apply", number, g, err, want)
		}
	}
}

// The commands follow without a pause, so a daemon may see them as one change.
func TestRollbackToACommand(t *testing.T) {
	c := newCluster(t)
	first := c.apply(api.ApplyRequest{Files: files(dbPolicy("a", "api", ""))}).Change
	want := c.dump()
	second := c.apply(api.ApplyRequest{Files: files(dbPolicy("b", "api", ""))}).Change
	c.put(dbPolicy("b", "web", ""))
	c.awaitPolicies("a enforce kubernetes api", "b enforce kubernetes web")
	c.wantPolicyHistory(c.node.Kubernetes.ObjectHistory(t.Context()).Changes[0].Number, second, first)

	c.apply(api.ApplyRequest{Do: api.DoRollback, Generation: &first})
	c.wantObjects(want)
}

func TestRollbackToACommandWhileNumbersAreAhead(t *testing.T) {
	c := newCluster(t)
	first := c.apply(api.ApplyRequest{Files: files(dbPolicy("a", "api", ""))}).Change
	want := c.dump()
	c.apply(api.ApplyRequest{Files: files(dbPolicy("b", "api", ""))})
	c.awaitPolicies("a enforce kubernetes api", "b enforce kubernetes api")

	h := c.node.Kubernetes.ObjectHistory(t.Context())
	h.Since += 300
	for i := range h.Changes {
		h.Changes[i].Number += 300
	}
	c.objectHistory = &h
	c.apply(api.ApplyRequest{Do: api.DoRollback, Generation: &first})
	c.wantObjects(want)
}

func TestGenerationBelongsToItsCommand(t *testing.T) {
	c := newCluster(t)
	before, db := c.dump(), []string{"shop/db"}
	own, err := c.node.Query.Apply(t.Context(), api.ApplyRequest{Mode: "learn", Services: db})
	if err != nil {
		t.Fatal(err)
	}
	change := c.apply(api.ApplyRequest{Mode: "enforce", Services: db}).Change
	c.wantPolicyHistory(change, own.Change)

	undo := c.apply(undoing(own.Change + 1)) // it removed the mode that the node stored
	c.wantObjects(before)
	c.wantPolicyHistory(undo.Change, change, own.Change)
}

func TestCommandOfATeamIsOneChange(t *testing.T) {
	c := newCluster(t, dbPolicy("x", "api", ""), dbPolicy("z", "web", ""))
	before := c.dump()
	c.setFailure(func(r *http.Request) int {
		if r.Method != http.MethodGet && strings.HasPrefix(r.URL.Path, configMaps(policyhistory.CentralJournal)) {
			return http.StatusForbidden
		}
		return 0
	})
	result, _ := c.swap()
	c.wantPolicyHistory(result.Change)
	c.apply(undoing(result.Change))
	c.wantObjects(before)
}

func TestCallsNameTheCommand(t *testing.T) {
	c := newCluster(t)
	change := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", ""))}).Change
	now := time.Now()
	edit := api.RecordedEdit{Kind: "Policy", Namespace: "shop", Name: "db", What: "created"}
	var page api.Records
	for i, node := range []string{"node1", "node2"} {
		number := uint64(now.Unix()) + uint64(i)
		page.Changes = append(page.Changes, api.RecordedChange{Time: now, Node: node, Number: number, Cause: "kubernetes", Edits: []api.RecordedEdit{edit}})
		page.Calls = append(page.Calls, api.Flow{Node: node, Change: number, ChangedAt: now})
	}

	c.backend.joinRecords(t.Context(), &page)
	for i, f := range page.Calls {
		if f.Change != change || page.Changes[i].Number != change {
			t.Errorf("%s: got the numbers %d and %d, want %d", f.Node, f.Change, page.Changes[i].Number, change)
		}
	}
}
