package kubesync

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// An update that only removes a rule has no field manager.
func TestUpdateWithoutAuthorJoinsOnlyItsLastAuthor(t *testing.T) {
	for lastAuthor, want := range map[string]int{"helm": 2, policyhistory.PluginManager: 3} {
		h, now := objectHistory{recorded: func(*desired.Plan, api.RecordedChange) {}}, time.Now()
		update := func(name, manager string) {
			version := &state.Policy{From: state.SourceKubernetes}
			version.Text = "text"
			p := &desired.Plan{}
			p.Diff = []state.PolicyChange{{Before: version, After: version}}
			p.Diff[0].Name = name
			edits, _ := p.ObjectEdits()
			h.record(p, map[string]*live.Object{editKey(edits[0]): {Manager: manager, Managed: now, Seen: now}}, now)
		}

		update("db", lastAuthor)
		now = now.Add(time.Minute)
		update("web", "helm")
		update("db", "")
		if len(h.changes) != want {
			t.Errorf("after %s: got the changes %+v, want %d", lastAuthor, h.changes, want)
		}
	}
}
