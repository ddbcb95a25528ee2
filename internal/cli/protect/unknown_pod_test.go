package protect_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

const (
	newPod    = "10.244.3.3"
	protectDB = "--yes --answer wide:shop/db=keep --accept incomplete shop/db"
)

// newUnknownCaller returns a scene in which mode alert has let an unknown pod call a database that admits only shop/api.
func newUnknownCaller(t *testing.T) *scene {
	s := newScene(t, "shop/api", "shop/db")
	s.clock.Store(time.Now().Add(-10 * time.Second).Unix()) // the index has the real clock
	s.Alerts.List.Now = s.now
	s.Index.SetNodeInfo("node3", &identity.NodeInfo{PodRanges: []netip.Prefix{netip.MustParsePrefix("10.244.3.0/24")}})
	s.apply("alert", nativePolicy("db", selectsDB+", ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}]"))
	s.dial(call{"shop/api", "shop/db", 5432})
	s.dial(call{newPod, "shop/db", 5432})
	s.Observer.ReviewNow()
	return s
}

// addPod adds a pod at the address newPod, and returns its ID.
func (s *scene) addPod(app string, source identity.Source, since time.Time) string {
	id := fmt.Sprint(app, "-", source)
	s.Index.Upsert(identity.Workload{
		ID: id, Namespace: "shop", Name: app + "-2", Service: identity.Service{Namespace: "shop", Name: app},
		Labels: identity.Labels{"app": app}, Addrs: []netip.Addr{netip.MustParseAddr(newPod)},
		Source: source, Since: since, Adopted: source == identity.SourceGossip,
	})
	return id
}

func TestCallOfUnknownPodIsCreditedToIt(t *testing.T) {
	s := newUnknownCaller(t)
	byNode := s.addPod("api", identity.SourceGossip, s.now().Add(time.Second))
	byKubernetes := s.addPod("api", identity.SourceKube, s.now().Add(-2*time.Second))
	s.Observer.ReviewNow()
	s.Index.Withdraw(byNode, identity.SourceGossip)
	s.Index.Withdraw(byKubernetes, identity.SourceKube)
	s.addPod("web", identity.SourceKube, time.Now())

	if edges := s.Observer.Edges(); len(edges) != 1 || edges[0].Client.String() != "shop/api" || edges[0].WouldDeny() != 1 {
		t.Errorf("edges %v, want one from shop/api with the alerted call", edges)
	}
	s.protect("", protectDB, "!"+newPod, finished)
}

func TestCommandsSpareLaterOwnerOfAddress(t *testing.T) {
	const recorded = newPod + " shop/db TCP/5432"
	for name, startLater := range map[string]func(*scene){
		"vacant":               func(*scene) {},
		"a moment later":       func(s *scene) { s.addPod("web", identity.SourceKube, s.now().Add(time.Second)) },
		"an hour later":        func(s *scene) { s.addPod("web", identity.SourceKube, s.now().Add(time.Hour)) },
		"without a start time": func(s *scene) { s.addPod("web", identity.SourceGossip, s.now().Add(time.Hour)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newUnknownCaller(t)
			startLater(s)
			s.protect("", "shop/db", "needs a decision", "deny "+recorded, "!allow "+newPod)

			refused := []string{"allow " + recorded, "allow " + newPod + "/32 shop/db 5432"}
			for range 5 {
				s.clock.Add(1)
				s.Alerts.Work()
			}
			alerts := s.Alerts.List.List()
			if len(alerts) != 1 {
				t.Fatalf("alerts %+v, want one", alerts)
			}
			refused = append(refused, "allow --yes "+alerts[0].ID)
			for _, line := range refused {
				s.expectSparing(line)
			}

			s.command("deny " + recorded)
			if n := len(s.Desired.Snapshot().Policies.ByRef); n != 1 {
				t.Errorf("%d policies, want no new one", n)
			}
			s.protect("", protectDB, "!needs a decision", finished)
			s.expect(false, call{newPod, "shop/db", 5432})
		})
	}
}

// newFlatNetwork returns a scene without pod ranges, in which two pods have had an address after it called the database.
func newFlatNetwork(t *testing.T) *scene {
	s := newUnknownCaller(t)
	s.Index.SetNodeInfo("node3", nil)
	for _, app := range []string{"job", "web"} {
		s.Index.Withdraw(s.addPod(app, identity.SourceKube, s.now().Add(time.Second)), identity.SourceKube)
	}
	s.Observer.ReviewNow()
	return s
}

func (s *scene) expectSparing(line string) {
	s.t.Helper()
	if out, err := s.execute("", strings.Fields(line)); err == nil || !strings.Contains(err.Error(), "later owners") {
		s.t.Errorf("%s: got %v, want a refusal\n%s", line, err, out)
	}
}

func TestVacantAddressOutsideOfRanges(t *testing.T) {
	const recorded = newPod + " shop/db TCP/5432"
	s := newFlatNetwork(t)

	// A new node has only the edges.
	heir := newScene(t, "shop/api", "shop/db")
	heir.apply("alert", nativePolicy("db", selectsDB+", ingress: [{from: [{podSelector: {matchLabels: {app: api}}}], ports: [{port: 5432}]}]"))
	for _, e := range s.Observer.Graph.Edges() {
		stored, err := flow.EncodeEdge(e)
		s.check(err)
		e, err = flow.DecodeEdge(stored)
		s.check(err)
		heir.Observer.Merge([]flow.Edge{e})
	}

	for _, s := range []*scene{s, heir} {
		s.protect("", "shop/db", "needs a decision", "deny "+recorded, "!allow "+newPod)
		s.expectSparing("allow " + recorded)
		s.expectSparing("allow " + newPod + "/32 shop/db 5432")
		s.expectSparing("allow " + newPod + " shop/api 8080")
		s.expectSparing("allow shop/api " + newPod + " 8080")
		s.command("deny " + recorded)
		if n := len(s.Desired.Snapshot().Policies.ByRef); n != 1 {
			t.Errorf("%d policies, want no new one", n)
		}
	}
}

func TestAddressPassesFromPodToHost(t *testing.T) {
	s := newFlatNetwork(t)
	s.command("allow " + newPod + "/32 shop/db 8080")
	s.expect(true, call{newPod, "shop/db", 8080})

	s.clock.Store(time.Now().Add(time.Minute).Unix())
	s.dial(call{newPod, "shop/db", 5432})
	s.command("allow " + newPod + " shop/db 5432")
	s.expect(true, call{newPod, "shop/db", 5432})
}
