package flow

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// configure changes the workload at an address.
func (h *shopTraffic) configure(addr string, change func(*identity.Workload)) {
	w := *h.view.Owner(netip.MustParseAddr(addr))
	change(&w)
	h.ix.Upsert(w)
	h.view = h.ix.View()
}

func TestUnvisitedPorts(t *testing.T) {
	h := sharedBy("shop")
	h.configure(dbAddr, func(w *identity.Workload) {
		w.HostPorts = []identity.HostPort{
			{Protocol: identity.TCP, Port: 1465, Target: 465},
			{Protocol: identity.TCP, Port: 5432, Target: 5432},
			{Protocol: identity.TCP, Port: 81, Target: 81, Addr: netip.MustParseAddr("127.0.0.1")},
		}
		for port := uint16(9000); port < 9100; port++ {
			w.HostPorts = append(w.HostPorts, identity.HostPort{Protocol: identity.TCP, Port: port, Target: port})
		}
	})

	required := map[string]bool{}
	for _, q := range h.propose(t, Options{}).Questions {
		required[q.ID] = q.Required
	}
	const want = "map[published:shop/db:TCP/465:true published:shop/db:TCP/5432:false published:shop/db:TCP/9000:true]"
	if got := fmt.Sprint(required); got != want {
		t.Errorf("got the questions %s, want %s", got, want)
	}

	set := parse(t, h.propose(t, answer("published:shop/db:TCP/9000=outside")).YAML)
	for port, want := range map[uint16]bool{465: false, 9000: true, 9099: true, 9100: false} {
		if got := h.allows(set, "203.0.113.9", dbAddr, port); got != want || h.allows(set, strangerAddr, dbAddr, port) {
			t.Errorf("port %d: got open %t, want %t, and closed to pods", port, got, want)
		}
	}
}

func TestAnswersBeforeQuestions(t *testing.T) {
	h := sharedBy("shop")
	for _, tt := range []struct {
		answer, client, server string
		want                   bool
	}{
		{"published:shop/db:TCP/99=outside", "203.0.113.9", dbAddr, true},
		{"published:shop/db:TCP/99=addresses", "203.0.113.9", dbAddr, false},
		{"shared:shop/db:TCP/99=cluster", strangerAddr, dbAddr, true},
		{"shared:shop/db:TCP/99=observed", strangerAddr, dbAddr, false},
		{"hosts:shop/db:TCP/99=public", dbAddr, "203.0.113.9", true},
		{"scraper:shop/db=all", dbAddr, strangerAddr, true},
		{"scraper:shop/db=ports", dbAddr, strangerAddr, false},
	} {
		o := answer(tt.answer)
		for _, state := range []string{"given", "recorded"} {
			p := h.propose(t, o)
			o = Options{Active: parse(t, p.YAML)}
			if got := h.allows(o.Active, tt.client, tt.server, 99); got != tt.want || len(p.Questions) != 1 {
				t.Errorf("%s, %s: got %t and %v, want %t and one question", tt.answer, state, got, p.Questions, tt.want)
			}
		}
	}
}

func TestResolverKeepsItsUsers(t *testing.T) {
	const user, other = "10.1.0.30", "10.1.0.31"
	h := sharedBy("shop")
	h.pod("shop/user-1", "app=user", user)
	h.pod("shop/other-1", "app=other", other)
	for _, a := range []string{user, strangerAddr} {
		h.configure(a, func(w *identity.Workload) { w.Resolvers = []netip.Addr{netip.MustParseAddr(dbAddr)} })
	}

	for choice, want := range map[string][3]bool{
		"":           {true, false, false},
		"observed":   {false, false, false},
		"configured": {true, true, false},
		"cluster":    {true, true, true},
	} {
		set := parse(t, h.propose(t, Options{Answers: map[string]string{"shared:shop/db:UDP/53": choice}}).YAML)
		var got [3]bool
		for i, client := range []string{user, strangerAddr, other} {
			got[i] = h.allows(set, client, dbAddr, 53)
		}
		if got != want {
			t.Errorf("answer %q: got %v, want %v for a user, a user in another namespace, and another pod", choice, got, want)
		}
	}
}
