package desired_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// A later release renames a policy, gives it a field that this one lacks, and sets two modes.
func TestUnparsablePolicyWithholdsItsChange(t *testing.T) {
	h := newHosts(t, 2)
	renamed := cartPolicy("{port: 80}")
	renamed[0].Data = strings.Replace(renamed[0].Data, "name: cart", "name: cart2", 1)
	h.apply(0, api.ApplyRequest{Files: renamed, Prune: true})
	h.apply(0, api.ApplyRequest{Mode: "enforce", Services: []string{"shop/cart"}})
	h.apply(0, api.ApplyRequest{Mode: "alert", Services: []string{"shop/web"}})

	receive := func(field string) string {
		records := h.records(0, allClasses...)
		h.nodes[1].Publish(records)
		for i, rec := range records {
			if rec.Class == desired.ClassPolicy && rec.Value != nil {
				records[i].Value = append(slices.Clip(rec.Value), field...)
			}
		}
		withheld := map[gossip.ID]bool{}
		h.nodes[1].Desired.ApplyRemote(t.Context(), func() []gossip.Record { return records }, func(rec gossip.Record, err error) {
			if errors.As(err, new(desired.Withheld)) {
				withheld[rec.ID()] = true
			}
		})
		s := h.nodes[1].Desired.Snapshot()
		mode := func(name string) string { return s.Modes.Of(identity.Service{Namespace: "shop", Name: name}).String() }
		return fmt.Sprint(s.Policies.Refs(), " ", mode("cart"), " ", mode("web"), " ", len(withheld))
	}
	if got, want := receive("  future: true\n"), "[Policy shop/cart] learn alert 2"; got != want {
		t.Errorf("with the field: got %s, want %s", got, want)
	}
	if got, want := receive(""), "[Policy shop/cart2] enforce alert 0"; got != want {
		t.Errorf("without it: got %s, want %s", got, want)
	}
}
