package past

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const db = "shop/db"

func at(minute int) time.Time { return time.Unix(int64(minute)*60, 0).UTC() }

func period(node, status string, from, to int) api.ProtectionPeriod {
	return api.ProtectionPeriod{Node: node, Workload: db + node, Service: db, Time: at(from), Last: at(to),
		Protection: api.Protection{Status: status}, Ingress: true}
}

func gap(node, reason string, from, to int) api.Gap {
	return api.Gap{Node: node, Reason: reason, Time: at(from), Last: at(to)}
}

func call(client, direction, verdict string, from, to int) api.Flow {
	return api.Flow{Node: "a", Client: client, Server: db, Direction: direction, Verdict: verdict, Mode: "enforce", Policies: db,
		Time: at(from), Last: at(to), Count: 1}
}

// sourceOf serves rows of any kind on the second page. The first is empty, like that of a long search.
func sourceOf(rows ...any) Source {
	return func(ctx context.Context, q api.RecordQuery) (out api.Records, err error) {
		if q.Page.IsZero() {
			return api.Records{Next: at(0)}, nil
		}
		scope, _ := api.ScopeOf(ctx)
		for _, row := range rows {
			switch r := row.(type) {
			case api.ProtectionPeriod:
				out.Protection = append(out.Protection, r)
			case api.RecordedChange:
				out.Changes = append(out.Changes, r)
			case api.Gap:
				out.Gaps = append(out.Gaps, r)
			case api.MissingNode:
				scope.Report(api.Coverage{Missing: []api.MissingNode{r}})
			case api.Flow:
				if r.Node == scope.Node && !r.Time.After(q.Until) {
					out.Calls = append(out.Calls, r)
				}
			}
		}
		return out, nil
	}
}

func exposureOf(t *testing.T, rows ...any) *Service {
	t.Helper()
	x, err := ExposureOf(t.Context(), sourceOf(rows...), Selection{Since: at(0), Until: at(10), Known: []string{db}, Includes: func(s string) bool { return s == db }})
	if err != nil {
		t.Fatal(err)
	}
	return x.Services[0]
}

// TestPeriods has the initial of the wanted status for each minute.
func TestPeriods(t *testing.T) {
	always := period("a", Enforced, -5, 15)
	egressOnly, anyClient := always, always
	found := gap("b", api.GapUnrecorded, 0, 4)
	other := found
	found.Service, other.Service = db, "shop/web"
	egressOnly.Ingress, anyClient.AnyClient = false, true
	for name, c := range map[string]struct {
		want string
		rows []any
	}{
		"no record":            {"uuuuuuuuuu", nil},
		"a hole":               {"eeeuueeeee", []any{period("a", Enforced, 0, 3), period("a", Enforced, 5, 10)}},
		"the weakest replica":  {"eoouueoeee", []any{always, period("b", Open, 1, 3), period("c", "unconfirmed", 2, 5), period("b", "unprotected", 6, 7)}},
		"only egress":          {"oooooooooo", []any{egressOnly}},
		"allow all":            {"oooooooooo", []any{anyClient}},
		"another node is down": {"eeuueeeeee", []any{always, gap("b", api.GapDown, 2, 4)}},
		"a silent node":        {"uuuuuuuuuu", []any{always, api.MissingNode{Node: "b"}}},
		"a node joins":         {"eeeeeeeeee", []any{always, other, period("b", Enforced, 4, 10)}},
		"it ran the service":   {"uuuueeeeee", []any{always, found, period("b", Enforced, 7, 10)}},
		"a node is upgraded":   {"uuuueeeeee", []any{always, gap("b", api.GapUnrecorded, 0, 4)}},
		"a node keeps nothing": {"uuuuuuuuuu", []any{always, gap("b", api.GapUnrecorded, 0, 10)}},
	} {
		got := ""
		for _, p := range exposureOf(t, c.rows...).Periods {
			got += strings.Repeat(p.Status[:1], int(p.To.Sub(p.From).Minutes()))
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestChangeAndItsCallers(t *testing.T) {
	origin := api.RecordedChange{Node: "b", Who: "ann", Time: at(2), Edits: []api.RecordedEdit{{Kind: "Policy", Name: "db", What: "changed"}}}
	applied, undone := origin, origin
	applied.Node, applied.Who, applied.Time, applied.Widened = "a", "node b", at(3), []api.Widening{{Service: db}}
	undone.Time = at(3)
	stranger := call("stranger", "ingress", "allow", 4, 5)
	stranger.ChangedAt = applied.Time

	s := exposureOf(t, period("a", Enforced, 0, 10), origin, applied, undone,
		call("web", "ingress", "allow", 0, 10), stranger, stranger, call("scanner", "ingress", "deny", 1, 2))
	if len(s.Changes) != 1 || s.Changes[0].Who != "ann" {
		t.Errorf("changes: %+v; want that of ann", s.Changes)
	}
	var got []string
	for _, c := range s.Callers {
		got = append(got, fmt.Sprint(c.Client, " ", c.Count, c.Exposed, c.Change.Equal(origin.Time)))
	}
	if want := []string{"web 1 false false", "stranger 2 true true"}; !slices.Equal(got, want) {
		t.Errorf("callers: %q, want %q", got, want)
	}
}

func TestChangesOfARemovedNode(t *testing.T) {
	summary := func(status, mode string, from, to int) api.ProtectionPeriod {
		p := period("gone", status, from, to)
		p.Workload, p.Mode = "", mode
		return p
	}
	on := api.RecordedChange{Node: "a", Time: at(2), Edits: []api.RecordedEdit{{Kind: api.EditSwitch, After: "on"}},
		Modes: []api.RecordedEdit{{Kind: api.EditMode, Namespace: "shop", Name: "db", Before: "enforce", After: "learn"}}}
	inQuarantine := on
	inQuarantine.Time = at(7)

	s := exposureOf(t, on, inQuarantine, summary(Enforced, "enforce", 0, 2), summary(Open, "learn", 2, 3), summary(Enforced, "enforce", 3, 10))
	if len(s.Changes) != 1 || !s.Changes[0].Time.Equal(on.Time) {
		t.Errorf("changes: %+v; want the switch that opened the service", s.Changes)
	}
}

func TestIncompleteChanges(t *testing.T) {
	own, other := gap("b", api.GapRemoved, 0, 4), gap("b", api.GapRemoved, 0, 4)
	own.Service, other.Service = db, "shop/web"
	for row, want := range map[any]bool{own: true, other: false, gap("a", api.GapDown, 1, 2): false, gap("a", api.GapLost, 1, 2): true} {
		if got := exposureOf(t, row).ChangesIncomplete; got != want {
			t.Errorf("%+v: got %t, want %t", row, got, want)
		}
	}
	if !exposureOf(t, api.MissingNode{Node: "b"}).ChangesIncomplete {
		t.Error("the changes are complete without the answer of a node")
	}
}

func TestGraphAt(t *testing.T) {
	source := sourceOf(period("a", Open, 0, 3), period("a", Enforced, 3, 20), gap("b", api.GapDown, 12, 14),
		call("web", "egress", "allow", 1, 5), call("web", "ingress", "alert", 1, 3), call("web", "ingress", "deny", 3, 5),
		call("web", "ingress", "allow", 6, 6), call("web", "egress", "deny", 8, 8), call("web", "egress", "allow", 10, 10))
	for minute, want := range map[int]string{
		2: "open alert 0", 4: "enforced deny 1", 7: "enforced allow 1", 9: "enforced deny 2", 13: "unconfirmed allow 2", 21: " allow 2",
	} {
		g, err := GraphAt(t.Context(), source, at(minute))
		if err != nil || len(g.Edges) != 1 {
			t.Fatalf("minute %d: %+v, %v", minute, g, err)
		}
		if got := fmt.Sprintf("%s %s %d", g.Nodes[0].Protection.Status, g.Edges[0].Verdict, g.Edges[0].Denied); got != want {
			t.Errorf("minute %d: %q, want %q", minute, got, want)
		}
	}
}

func TestWithRecorded(t *testing.T) {
	edge := func(client, verdict string) api.Edge { return api.Edge{Client: client, Server: db, Verdict: verdict} }
	known := api.Graph{Nodes: []api.GraphNode{{Name: db, Mode: "enforce"}}, Edges: []api.Edge{edge("web", "deny"), edge("job", "deny")}}
	g := WithRecorded(known, api.Graph{Nodes: []api.GraphNode{{Name: db, Mode: "alert"}}, Edges: []api.Edge{edge("web", "alert")}})
	if got := fmt.Sprintf("%s %q %q %d", g.Nodes[0].Mode, g.Edges[0].Verdict, g.Edges[1].Verdict, len(g.Notes)); got != `alert "alert" "" 1` {
		t.Errorf("got %s; want the recorded mode and verdict, none for the other call, and a note", got)
	}
}
