package desired

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestModesThatStayAreNotTold(t *testing.T) {
	cart, web := identity.Service{Namespace: "shop", Name: "cart"}, identity.Service{Namespace: "shop", Name: "web"}
	before := state.NewModes(state.Config{Default: policy.Enforce}, nil).With([]identity.Service{web}, policy.Learn)
	for _, row := range []struct {
		name   string
		after  *Modes
		told   string
		stored int
	}{
		{"the mode that it has, as its own", before.With([]identity.Service{cart}, policy.Enforce), "", 1},
		{"another mode", before.With([]identity.Service{cart}, policy.AlertMode), "shop/cart: enforce → alert", 1},
		{"all, as the standard is", before.With(nil, policy.Enforce), "shop/web: learn → enforce", 2},
		{"all, another", before.With(nil, policy.Learn), "all other services: enforce → learn", 2},
	} {
		p := &Plan{ModesBefore: before, Modes: row.after}
		stored := p.diffModes()
		if told := strings.Join(p.Result.Modes, "; "); told != row.told || len(stored) != row.stored {
			t.Errorf("%s: told %q, want %q; stored %+v, want %d", row.name, told, row.told, stored, row.stored)
		}
	}
}

// TestServiceToCome: a policy may name a service before its first workload, but not one that is known under another name.
func TestServiceToCome(t *testing.T) {
	labels := map[string]string{"com.docker.compose.project": "shop", "com.docker.compose.service": "db"}
	p := Policy{}
	p.Spec.PodSelector.MatchLabels = labels
	held := map[store.PolicyRef]Policy{{Key: policy.Key{Namespace: "default", Name: "shop-db"}}: p}
	db := identity.Service{Namespace: "default", Name: "db"}
	if !selectsByName(held, db, nil) {
		t.Error("a service to come is not known")
	}
	if selectsByName(held, db, []*identity.Remembered{{Namespace: "default", Name: "shop-db", Labels: labels}}) {
		t.Error("default/db is taken for a service; it is default/shop-db")
	}
}
