package backend

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// addEntries adds entries with some numbers, oldest first, as an earlier release would.
func (c *cluster) addEntries(namespace string, numbers ...uint64) {
	c.t.Helper()
	err := c.backend.updateJournal(c.t.Context(), namespace, func(j *journal) {
		for _, n := range numbers {
			j.entries = slices.Insert(j.entries, 0, policyhistory.Entry{Number: n})
		}
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

func TestShortNumberUndoesItsChange(t *testing.T) {
	c := newCluster(t)
	before := c.dump()
	result := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", ""))})

	n, err := c.backend.FullNumber(t.Context(), command.ChangeName(result.Change))
	if err != nil || n != result.Change {
		t.Fatalf("got %d, %v; want %d", n, err, result.Change)
	}
	c.apply(undoing(n))
	c.wantObjects(before)
}

func TestShortNumberSelectsNoOtherChange(t *testing.T) {
	const old, period = 5*policyhistory.FirstEntry + 777, 100_000 // in the future, so that it decides the next number
	short := command.ChangeName(old)

	t.Run("after its entry was dropped", func(t *testing.T) {
		c := newCluster(t)
		numbers := []uint64{old}
		for i := range uint64(maxEntries) {
			numbers = append(numbers, old+period-maxEntries+i)
		}
		c.addEntries(policyhistory.CentralJournal, numbers...)

		// The next number would be old+period.
		if got := c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", ""))}).Change; got != old+period+1 {
			t.Errorf("got change %d, want %d", got, uint64(old+period+1))
		}
		if n, err := c.backend.FullNumber(t.Context(), short); err != nil || n != old {
			t.Errorf("got %d, %v; want the dropped change", n, err)
		}
		c.wantRefusal(undoing(old), "change "+short+" is not known")
	})

	for _, namespace := range []string{policyhistory.CentralJournal, "default", "shop"} {
		t.Run("with a twin in "+namespace, func(t *testing.T) {
			c := newCluster(t)
			c.addEntries(policyhistory.CentralJournal, old)
			c.addEntries(namespace, old+period)
			_, err := c.backend.FullNumber(t.Context(), short)
			if !api.HasCode(err, api.Conflict) || !strings.Contains(err.Error(), fmt.Sprint(uint64(old+period))) {
				t.Errorf("got %v, want a conflict with the full numbers", err)
			}
		})
	}
}

func TestUndoOfALiftRestoresTheSwitch(t *testing.T) {
	c := newCluster(t)
	c.apply(api.ApplyRequest{Files: files(dbPolicy("db", "api", "")), Mode: "enforce"})
	if _, err := c.node.Query.Apply(t.Context(), api.ApplyRequest{Mode: "alert", Services: []string{"shop/web"}}); err != nil {
		t.Fatal(err)
	}
	modes := func() map[string]string {
		rows, err := c.node.Query.Modes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		out := map[string]string{}
		for _, m := range rows {
			out[m.Service] = m.Mode + " from " + m.Source
		}
		return out
	}
	check := func(step string, want map[string]string) {
		t.Helper()
		if got := modes(); !reflect.DeepEqual(got, want) {
			t.Errorf("after %s: got %v, want %v", step, got, want)
		}
	}

	declared := modes()
	c.apply(api.ApplyRequest{Mode: "learn", Services: []string{allServices}})
	switched := modes()
	lift := c.apply(api.ApplyRequest{Do: api.DoLift})
	check("the lift", declared)

	c.apply(api.ApplyRequest{Files: files(dbPolicy("later", "web", ""))})
	objects := c.dump()
	c.apply(undoing(lift.Change))
	check("its undo", switched)
	c.wantObjects(objects)

	c.apply(api.ApplyRequest{Do: api.DoLift})
	check("a second lift", declared)
}
