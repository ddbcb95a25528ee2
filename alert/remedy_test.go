package alert

import (
	"strings"
	"testing"
	"time"
)

// A stored or shared alert has only the text of its advice, and must suggest the same commands as the original.
func TestRemedySurvivesEncoding(t *testing.T) {
	for _, want := range []remedy{
		{intro: "find out what runs there"},
		{intro: "if this is expected: ", allow: true, block: true},
		{intro: "if it is a gateway: ", allow: true, outro: "; otherwise find out what runs there"},
	} {
		if got := legacyRemedy(want.format("jwvnch", nil), "jwvnch"); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestRemedyOfEarlierRelease(t *testing.T) {
	stored := "if this is expected: bulkhead alerts allow jwvnch; if not: bulkhead alerts block jwvnch"
	want := "if this is expected: bulkhead allow jwvnch shop/db; if not: bulkhead deny jwvnch shop/db"
	if got := legacyRemedy(stored, "jwvnch").format("jwvnch", []string{"shop/db"}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestListDescribesChangesLocally(t *testing.T) {
	const change = "a change made on n1"
	const remote = change + ToUndo + ", on n1: bulkhead policy rollback 6)"
	const local = change + ToUndo + ", on n2: bulkhead policy rollback 9)"
	f := newTestFolder()
	denial := sample("shop/web", "shop/db", 5432)
	denial.edge.Change = change
	denial.edge.Until = remote
	f.see(time.Minute, denial)

	for _, tt := range []struct {
		list []Alert
		want string
	}{
		{f.ListOfKind("", map[string]string{change: local}), local},
		{f.List(), remote},
	} {
		a := tt.list[0]
		if until := a.Details.Edges[0].Until; until != tt.want || !strings.HasPrefix(a.Advice, "passed until "+tt.want+"; ") {
			t.Errorf("until %q, advice %q; want both to name %q", until, a.Advice, tt.want)
		}
	}
}

func TestSeveralEdgesKeepTheObstacleToDenial(t *testing.T) {
	first, second := sample("node", "shop/web", 80), sample("node", "shop/web", 81)
	for _, a := range []*Alert{&first, &second} {
		a.Details = &Details{ByNodeRule: true}
		a.setRemedy(remedy{obstacle: a.obstacle(), intro: "if this is expected: ", allow: true})
	}

	got := newTestFolder().see(3*time.Second, first, second)
	want := first.obstacle() + "; if these are expected: bulkhead allow " + idOf("node") + " shop/web:TCP/80 shop/web:TCP/81"
	if len(got) != 1 || got[0].Advice != want || len(got[0].Details.Commands) != 1 {
		t.Errorf("got %+v, want one alert with the advice %q and only that command", got, want)
	}
}
