package backend

import (
	"slices"
	"testing"
)

func TestLegacyModeServices(t *testing.T) {
	lines := []string{"shop/cart: learn → enforce", "all other services: learn → alert", "namespace shop: learn → alert"}
	if got := legacyModeServices(lines); !slices.Equal(got, []string{"shop/cart"}) {
		t.Errorf("services %q", got)
	}
}
