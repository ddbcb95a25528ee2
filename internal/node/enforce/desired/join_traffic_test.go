package desired_test

import (
	"errors"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// The host learned web → cart, and the cluster has one policy for each client that it allows.
func TestJoinKeepsLearnedTraffic(t *testing.T) {
	for name, c := range map[string]struct {
		allowed   []string
		written   time.Duration // after the join
		wasMember bool
		withheld  int
	}{
		"the policy denies it":     {allowed: []string{"api"}, written: -time.Minute, withheld: 1},
		"another policy allows it": {allowed: []string{"api", "web"}, written: -time.Minute},
		"written after the join":   {allowed: []string{"api"}, written: time.Minute},
		"a member was down":        {allowed: []string{"api"}, written: -time.Minute, wasMember: true},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			written := now.Add(c.written)
			member, host := newModelNode(t, "a", &written), newModelNode(t, "b", &now)
			for _, app := range c.allowed {
				applyRequest(t, member.Node, api.ApplyRequest{Files: []api.File{fixture.Allowing(app, app)}})
			}

			end := func(app string) flow.End {
				r := identity.Remembered{Namespace: "shop", Name: app, Labels: identity.Labels{"app": app}, Last: now}
				host.Index.Remember([]identity.Remembered{r})
				return flow.End{Kind: identity.Pod, Service: r.Service()}
			}
			key := flow.Key{Client: end("web"), Server: end("cart"), Protocol: identity.TCP, Port: 80}
			edge := flow.Edge{Key: key, First: now.Add(-time.Hour), Last: now, AtServer: flow.Tally{Allowed: 1}}
			if err := store.PutObserved(host.Store, store.Observed{Edges: []flow.Edge{edge}}); err != nil {
				t.Fatal(err)
			}

			for start, wasMember := range []bool{c.wasMember, true} {
				if err := host.Desired.NoteJoin(wasMember); err != nil {
					t.Fatal(err)
				}
				now = now.Add(time.Hour)
				read := func() []gossip.Record { return member.keys.List(desired.ClassPolicy) }
				host.Publish(read())

				conflicts := 0
				host.Desired.ApplyRemote(t.Context(), read, func(_ gossip.Record, err error) {
					if errors.As(err, new(desired.JoinConflict)) {
						conflicts++
					}
				})
				active, want := len(host.Desired.Snapshot().Policies.ByRef), len(c.allowed)-c.withheld
				if conflicts != c.withheld || active != want {
					t.Errorf("start %d: got %d conflicts and %d policies, want %d and %d", start, conflicts, active, c.withheld, want)
				}
			}
		})
	}
}
