package kubesync

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// parseChanges reads changes, oldest first, such as "100:web,db 101:cache". A name with "=" is a mode, and the
// change of "late" was found in a list.
func parseChanges(text string) (out []api.ObjectChange) {
	for _, field := range slices.Backward(strings.Fields(text)) {
		number, names, _ := strings.Cut(field, ":")
		n, _ := strconv.ParseUint(number, 10, 64)
		c := api.ObjectChange{Number: n, Time: time.Unix(int64(n), 0), Late: names == "late"}
		for name := range strings.SplitSeq(names, ",") {
			if namespace, mode, isMode := strings.Cut(name, "="); isMode {
				c.Modes = append(c.Modes, api.ModeEdit{ModeLabel: api.ModeLabel{Namespace: namespace, Mode: mode}})
			} else {
				c.Policies = append(c.Policies, api.PolicyEdit{PolicyName: api.PolicyName{Name: name}})
			}
		}
		out = append(out, c)
	}
	return out
}

func formatChanges(changes []api.ObjectChange) string {
	var fields []string
	for _, c := range slices.Backward(changes) {
		var names []string
		for _, e := range c.Policies {
			names = append(names, e.Name)
		}
		for _, e := range c.Modes {
			names = append(names, e.Namespace+"="+e.Mode)
		}
		fields = append(fields, fmt.Sprint(c.Number, ":", strings.Join(names, ",")))
	}
	return strings.Join(fields, " ")
}

func TestListedNumbersHoldOnAllNodes(t *testing.T) {
	for _, c := range []struct{ name, first, second, want string }{
		{"the second has joined two changes", "100:web 101:db 105:dns", "100:web,db 105:dns", "100:web 101:db 105:dns"},
		{"the second has split a change", "100:web,db 105:dns", "100:web 101:db 105:dns", "100:web,db 105:dns"},
		{"a deletion a second later", "100:web", "101:web", "100:web"},
		{"a mode before a policy", "100:shop=alert 101:web", "100:web,shop=alert", "100:shop=alert 101:web"},
		{"a change goes on after it was listed", "100:web", "100:web,db", "100:web,db"},
		{"a later change has a listed number", "100:web 101:db", "100:web,db 101:dns 102:web", "100:web 101:db 102:dns 103:web"},
		{"an object is edited again", "100:web,db", "100:web 101:db,web", "100:web,db 101:web"},
		{"the first has started after an equal edit", "111:web", "100:web 110:web", "100:web 111:web"},
		{"the second has seen another order", "100:web 101:db", "100:db 101:web", "101:db 102:web"},
		{"another order before an equal edit", "100:web 101:db 102:web", "100:db 101:web 102:web", "101:db 103:web 104:web"},
		{"an equal edit much later", "100:web", "300:web", "300:web"},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := newListedTable(t)
			list := func(own string) string {
				changes := parseChanges(own)
				started := changes[len(changes)-1].Number - 5
				return formatChanges(agreeOnNumbers(table, api.ObjectHistory{Since: started, Changes: changes}).Changes)
			}

			for _, step := range [][2]string{{c.first, c.first}, {c.second, c.want}, {c.first, c.first}, {c.second, c.want}} {
				if got := list(step[0]); got != step[1] {
					t.Fatalf("the node with %q lists %q, want %q", step[0], got, step[1])
				}
			}
		})
	}
}

func TestRepeatedListingsSettle(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	history := func() string { // the same edits in any order and grouping
		text, number := "", 100
		for i, edit := range random.Perm(5) {
			if i > 0 && random.IntN(3) == 0 {
				text += fmt.Sprint(",p", edit)
			} else {
				number += 1 + random.IntN(2)
				text += fmt.Sprint(" ", number, ":p", edit)
			}
		}
		return text
	}

	for range 50 {
		table, first, second := newListedTable(t), history(), history()
		list := func(own string) string {
			return formatChanges(agreeOnNumbers(table, api.ObjectHistory{Since: 95, Changes: parseChanges(own)}).Changes)
		}
		list(first)
		if got, again := list(second), list(second); got != again {
			t.Errorf("after %q, the node with %q lists %q, and then %q", first, second, got, again)
		}
	}
}

// Three objects each alternate between two versions, so equal edits recur. One node receives two of the edits in another order.
func TestNumbersKeepTheirEdits(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	history := func(objects []string) (changes []api.ObjectChange) {
		versions := map[string]int{}
		for i, name := range objects {
			object := api.PolicyName{Name: name}
			if i == 0 || random.IntN(3) > 0 || slices.Contains(objectsOf(changes[0]), object) {
				changes = slices.Insert(changes, 0, api.ObjectChange{Number: uint64(100 + 2*i), Time: time.Unix(int64(100+2*i), 0)})
			}
			changes[0].Policies = append(changes[0].Policies, api.PolicyEdit{PolicyName: object, Before: fmt.Sprint(versions[name] % 2)})
			versions[name]++
		}
		return changes
	}

	for range 200 {
		var objects []string
		for range 7 {
			objects = append(objects, string(rune('a'+random.IntN(3))))
		}
		swapped, i := slices.Clone(objects), random.IntN(len(objects)-1)
		swapped[i], swapped[i+1] = swapped[i+1], swapped[i]

		table, nodes := newListedTable(t), [][]api.ObjectChange{history(objects), history(swapped)}
		first := map[int]string{}
		for turn := range 6 {
			got := agreeOnNumbers(table, api.ObjectHistory{Since: 95, Changes: nodes[turn%2]}).Changes
			text := formatChanges(got)
			first[turn%2] = cmp.Or(first[turn%2], text)
			editsTwice := func(c api.ObjectChange) bool { return sets.New(objectsOf(c)...).Len() < len(c.Policies) }
			if text != first[turn%2] || slices.ContainsFunc(got, editsTwice) {
				t.Fatalf("of the nodes with %q and %q, number %d lists %q, and at first %q",
					formatChanges(nodes[0]), formatChanges(nodes[1]), turn%2, text, first[turn%2])
			}
		}
	}
}

func TestNumbersAcrossARestart(t *testing.T) {
	for _, c := range []struct{ name, listed, earlier, later, want string }{
		{"equal edits", "", "100:web 101:db 102:dns", "110:web 111:cache", "100:web 101:db 102:dns 110:web 111:cache"},
		{"a listed number is ahead of the clock", "107:web", "106:web", "110:db", "107:web 110:db"},
		{"a number is used again", "", "105:web 106:db", "106:dns", "105:web 106:db 107:dns"},
		{"an earlier release has let the numbers fall back", "", "103:web 104:db 102:dns", "106:api", "103:web 104:db 105:dns 106:api"},
		{"only the later of two equal edits is listed", "110:web", "100:web", "110:web", "100:web 110:web"},
		{"a listed change spans the restart", "105:web,db", "105:web", "106:db", "105:web 106:db"},
		{"another node has listed the number of a late change", "105:web 106:db", "105:late", "107:db", "104:late 106:db"},
	} {
		table := newListedTable(t)
		agreeOnNumbers(table, api.ObjectHistory{Changes: parseChanges(c.listed)})

		for range 2 { // the second call reads the numbers that the first has published
			h := agreeOnNumbers(table, api.ObjectHistory{Since: 105, Changes: parseChanges(c.later), Earlier: parseChanges(c.earlier)})
			if got := formatChanges(slices.Concat(h.Changes, h.Earlier)); got != c.want {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
			if h.Since < h.Earlier[0].Number || h.Since >= h.Changes[len(h.Changes)-1].Number {
				t.Errorf("%s: Since is %d, want it between the earlier and the current changes", c.name, h.Since)
			}
		}
	}
}

// A new node has no number to resume, and gets the earlier changes from the ledger.
func TestListedNumberKeepsItsMeaning(t *testing.T) {
	for _, table := range []*ledger.Table[listedChange]{newListedTable(t), nil} {
		h := api.ObjectHistory{Since: 105, Earlier: parseChanges("105:web 110:db")}
		agreeOnNumbers(table, h)
		h.Changes = parseChanges("110:dns")
		h = agreeOnNumbers(table, h)
		if got, want := formatChanges(slices.Concat(h.Changes, h.Earlier)), "105:web 110:db 111:dns"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func newListedTable(t *testing.T) *ledger.Table[listedChange] {
	e := envtest.New(t, func() time.Time { return time.Unix(400, 0) })
	return ledger.Register(ledger.New(e.Store, e.Hub, e.Log, e.Now), "numbers", listedRules)
}
