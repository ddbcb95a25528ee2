package folder

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestPrintWritten(t *testing.T) {
	dir := t.TempDir()
	gone := filepath.Join(dir, "gone.yaml")
	var out strings.Builder
	PrintWritten(&out, []string{dir, gone})
	if want := "wrote  " + dir + "\nremoved  " + gone + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestDeletion(t *testing.T) {
	removed := api.PolicyText{PolicyName: api.PolicyName{Kind: "Policy", Namespace: "shop", Name: "db-from-web"}, Before: "old"}
	edited := api.PolicyText{PolicyName: api.PolicyName{Kind: "Policy", Namespace: "shop", Name: "db"}, Before: "old", After: "new"}

	if got := Deletion([]api.PolicyText{edited}); got != "" {
		t.Errorf("got %q for an edit, want no command", got)
	}
	if got, want := Deletion([]api.PolicyText{edited, removed}), "bulkhead policy delete Policy/shop/db-from-web --yes"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
