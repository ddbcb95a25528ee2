package backend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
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

func TestChangeOfAnotherToolKeepsItsAuthor(t *testing.T) {
	now, name := time.Now(), api.PolicyName{Kind: "Policy", Namespace: "shop", Name: "db"}
	entries := []history.Entry{{Time: now, Who: "ada", Policies: []api.PolicyText{{PolicyName: name, Before: "old", After: "new"}}}}
	for _, tt := range []struct {
		manager       string
		removed, want bool
	}{{fieldManager, false, true}, {"Application shop (Argo CD)", false, false}, {"", true, false}} {
		edit := api.PolicyEdit{PolicyName: name, Before: history.OmittedText, Removed: tt.removed}
		if got := causeOf(api.ObjectChange{Time: now, Who: tt.manager, Policies: []api.PolicyEdit{edit}}, entries); (got != nil) != tt.want {
			t.Errorf("%+v: got the entry %+v", tt, got)
		}
	}
}
