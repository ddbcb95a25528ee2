package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestLateralMovement checks that a chain of new connections is detected, and that similar benign
// sequences are not.
func TestLateralMovement(t *testing.T) {
	type step struct {
		after          time.Duration
		client, server string
		port           uint16
		dir            policy.Direction
		verdict        policy.Verdict
	}
	const (
		egress, ingress = policy.Egress, policy.Ingress
		allow, deny     = policy.Allow, policy.Deny
	)
	for _, tt := range []struct {
		name  string
		since time.Duration // age of the workloads
		steps []step
		want  string // the alerts that are sent
	}{
		{"one after the other", time.Hour, []step{{0, evil, web, 80, egress, allow}, {40 * time.Second, web, db, 22, egress, allow}},
			"new-edge shop/evil: shop/evil-1 called shop/web on TCP/80\n" +
				"lateral-movement shop/evil: shop/evil-1 called shop/web on TCP/80, 40s later shop/web-1 called shop/db on TCP/22: all of these connections are new and were let through"},
		{"a chain of three that both ends report", time.Hour, []step{{0, evil, web, 80, egress, allow}, {0, evil, web, 80, ingress, allow},
			{40 * time.Second, web, db, 22, egress, allow}, {0, web, db, 22, ingress, allow}, {7 * time.Minute, db, outside, 443, egress, allow}},
			"new-edge shop/evil: shop/evil-1 called shop/web on TCP/80\n" +
				"lateral-movement shop/evil: shop/evil-1 called shop/web on TCP/80, 40s later shop/web-1 called shop/db on TCP/22: all of these connections are new and were let through\n" +
				"lateral-movement shop/evil: shop/evil-1 called shop/web on TCP/80, 40s later shop/web-1 called shop/db on TCP/22, 7m0s later shop/db-1 called 198.51.100.7 on TCP/443: all of these connections are new and were let through"},
		{"the last is stopped", time.Hour, []step{{0, evil, web, 80, egress, allow}, {time.Second, web, db, 22, ingress, deny}},
			"new-edge shop/evil: shop/evil-1 called shop/web on TCP/80\n" +
				"lateral-movement shop/evil: shop/evil-1 called shop/web on TCP/80, 1s later shop/web-1 called shop/db on TCP/22: all of these connections are new; the last was blocked"},
		{"a stopped connection starts no chain", time.Hour, []step{{0, evil, web, 80, ingress, deny}, {time.Minute, web, db, 22, egress, allow}},
			"denied shop/evil: \nnew-edge shop/web: shop/web-1 called shop/db on TCP/22"},
		{"much later", time.Hour, []step{{0, evil, web, 80, egress, allow}, {time.Hour, web, db, 22, egress, allow}},
			"new-edge shop/evil: shop/evil-1 called shop/web on TCP/80\nnew-edge shop/web: shop/web-1 called shop/db on TCP/22"},
		{"a roll-out of two services that call new ones", time.Minute, []step{{0, evil, web, 80, egress, allow}, {time.Minute, web, db, 22, egress, allow}},
			"new-edge shop/evil: shop/evil-1 called shop/web on TCP/80\nnew-edge shop/web: shop/web-1 called shop/db on TCP/22"},
		{"a retry of what is known to be odd", time.Hour, []step{{0, web, db, 22, egress, allow}, {time.Hour, evil, web, 80, egress, allow}, {time.Minute, web, db, 22, egress, allow}},
			"new-edge shop/web: shop/web-1 called shop/db on TCP/22\nnew-edge shop/evil: shop/evil-1 called shop/web on TCP/80"},
		{"a probe by the node, then work", time.Hour, []step{{0, "10.1.0.1", web, 80, ingress, allow}, {time.Minute, web, db, 22, egress, allow}},
			"new-edge shop/web: shop/web-1 called shop/db on TCP/22"},
		{"two that have nothing to do with each other", time.Hour, []step{{0, evil, web, 80, egress, allow}, {time.Minute, db2, outside, 443, egress, allow}},
			"new-edge shop/evil: shop/evil-1 called shop/web on TCP/80\nnew-edge shop/db: shop/db-2 called 198.51.100.7 on TCP/443"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene(t, "")
			for _, name := range []string{"web", "db", "evil"} {
				s.baseline.Lock(identity.Service{Namespace: "shop", Name: name}, morning)
			}
			s.clock.forward(tt.since)
			b, j := testFolder{&Folder{Now: s.clock.read}, s.clock}, s.judge()
			j.Listens = nil
			var got []string
			ids := map[string]bool{}
			note := func(list []Alert) {
				for _, a := range list {
					text, _, _ := strings.Cut(strings.ReplaceAll(a.Reason, "shop/evil-1 tried", "\n"), "\n")
					text, _, _ = strings.Cut(text, ", which no workload")
					text, _, _ = strings.Cut(text, ", which shop")
					got = append(got, string(a.Kind)+" "+a.Client.Service+": "+text)
					ids[a.ID] = true
				}
			}
			for _, st := range tt.steps {
				note(b.see(st.after))
				if st.verdict == deny {
					s.modes["shop/web"], s.modes["shop/db"] = policy.Enforce, policy.Enforce
				}
				c := s.seen(st.dir, st.client, st.server, identity.TCP, st.port, st.verdict)
				if a := j.Judge(c); a != nil {
					note(b.Add(*a, c.Record.Direction))
					if chain := j.Chain(c, a); chain != nil {
						note(b.Add(*chain, 0))
					}
				}
			}
			note(b.see(time.Minute))
			if text := strings.Join(got, "\n"); text != tt.want {
				t.Errorf("got\n%s\nwant\n%s", text, tt.want)
			}
			if strings.Contains(tt.want, "lateral") && len(ids) != 1 {
				t.Errorf("%d incidents", len(ids))
			}
			if len(j.reached) > 4 {
				t.Errorf("%d workloads remembered", len(j.reached))
			}
		})
	}
}

// The memory for chains is limited, however many workloads a client reaches.
func TestChainIsBounded(t *testing.T) {
	j := &Judge{Clients: 10}
	for i := range 100 {
		at := morning.Add(time.Duration(i) * time.Second)
		w := &identity.Workload{ID: string(rune('a' + i)), Service: identity.Service{Name: "x"}}
		c := Case{Record: flow.Record{Time: at, Event: flow.NewConnection}, Server: identity.Peer{Kind: identity.Pod, Workload: w}, Sighting: flow.Sighting{First: at}}
		j.Chain(c, &Alert{Kind: NewEdge, Verdict: policy.Allow, First: at, Last: at})
	}
	if len(j.reached) != 10 {
		t.Errorf("%d workloads remembered", len(j.reached))
	}
}
