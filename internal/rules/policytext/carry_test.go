package policytext

import "testing"

func TestCarryPromotesAnEditedFile(t *testing.T) {
	const active = "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: db, namespace: shop}\nspec:\n  podSelector: {}\n"
	const shadow, comment = active + "  mode: shadow\n", "# reviewed\n"
	if got, err := Carry(shadow, active, comment+shadow); got != comment+active || err != nil {
		t.Errorf("got %q, %v; want the active policy with its comment", got, err)
	}
}
