package alert

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestSweep(t *testing.T) {
	unchanged := func(*Case) {}
	for _, tt := range []struct {
		name  string
		ports int
		pause time.Duration
		edit  func(*Case)
		want  Kind
	}{
		{"a sweep", 50, time.Millisecond, unchanged, PortScan},
		{"a large release", sweepPorts - 1, time.Millisecond, unchanged, DeniedBy},
		{"many small releases", 50, time.Minute, unchanged, DeniedBy},
		{"an outage", 50, time.Millisecond, func(c *Case) { c.Worked = morning }, DeniedBy},
		{"a scraper", 50, time.Millisecond, func(c *Case) { c.Decision.Egress.Isolated = true }, DeniedBy},
	} {
		s := newScene(t, onlyWebMayCallDB)
		s.modes["shop/db"] = policy.Enforce
		got := run(s, &Judge{Now: s.clock.read}, tt.pause, 2*tt.ports, func(i int) Case {
			c := s.seen(policy.Ingress, evil, []string{db, db2}[i%2], identity.TCP, uint16(1000+i/2), policy.Deny)
			tt.edit(&c)
			return c
		})
		for _, a := range got {
			if a.Kind != tt.want {
				t.Errorf("%s: got %s, want only %s", tt.name, line(a), tt.want)
			}
		}
		offers := strings.Contains(got[0].Advice, "bulkhead quarantine "+got[0].ID) && len(got[0].Subjects()) == 0
		if tt.want == PortScan && (len(got) != 1 || got[0].Severity != High || got[0].Ports != tt.ports || !offers) {
			t.Errorf("%s: got %+v, want one high alert that offers a quarantine and no permission", tt.name, got)
		}
	}
}

func TestQuarantineRequestReachesOtherNodes(t *testing.T) {
	now := &clock{morning}
	own := testFolder{&Folder{Node: "a", Now: now.read}, now}
	other := &Folder{Node: "b", Now: now.read}
	share := func(from, to *Folder) {
		changed, _ := from.News()
		for i := range changed {
			to.Hear(from.Node, changed[i].Key, &changed[i])
		}
	}
	own.Add(Alert{Kind: PortScan, Severity: High, Client: Party{Service: "shop/db"}, First: morning, Last: morning}, 0)
	own.see(time.Minute)
	share(own.Folder, other)

	until := morning.Add(time.Hour)
	other.Respond(idOf("shop/db"), PortScan, Response{Time: now.read(), QuarantineUntil: until})
	share(other, own.Folder)
	got := own.List()[0].Details.Responses
	if signals := len(own.QuarantineRequested()); signals != 1 || len(got) != 1 || !got[0].QuarantineUntil.Equal(until) {
		t.Errorf("got %d signals and the responses %+v, want one of each", signals, got)
	}
}
