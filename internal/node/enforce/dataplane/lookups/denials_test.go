package lookups

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

func TestOnlyWantedNamesAreReported(t *testing.T) {
	for _, row := range []struct{ what, queries, want string }{ // "!" marks a denied query, "?" NXDOMAIN
		{"an allowed name", "api.example.cluster.local !api.example.b.test api.example", ""},
		{"a denied name", "!x.example.a.test !x.example.b.test !x.example", "x.example"},
		{"the plain name first", "!x.example !x.example.a.test", "x.example"},
		{"a later search domain", "!db.a.test db.b.test", ""},
		{"a short name that is not found", "?db.cluster.local !db.a.test !db.b.test ?db", "db.a.test db.b.test"},
		{"a short name that exists alone", "!db.a.test !db.b.test db", ""},
		{"an allowed name that is not found", "?api !api.example.a.test ?api.example", ""},
		{"a short name and another domain", "db !db.other", "db.other"},
		{"an allowed name and a longer one", "vendor.example !vendor.example.test", "vendor.example.test"},
		{"a full name in a search domain", "!db.a.test", "db.a.test"},
		{"an equal first label", "api.vendor.example !api.x.example", "api.x.example"},
		{"a tunnel", "!a.x.example !b.x.example !c.x.example !d.x.example !y.example", "x.example y.example"},
	} {
		d, now := newDenials([]string{"a.test", "b.test"}), time.Now()
		for query := range strings.FieldsSeq(row.queries) {
			name, denied := strings.CutPrefix(query, "!")
			name, missing := strings.CutPrefix(name, "?")
			d.see(name, sighting{at: now, stopped: denied, exists: !denied && !missing}, denied)
		}
		list := d.due(now.Add(searchTime), func(string) bool { return false })
		d.group(list)
		var names []string
		for _, x := range list {
			names = append(names, cmp.Or(x.domain, x.name))
		}
		if got := strings.Join(slices.Compact(names), " "); got != row.want {
			t.Errorf("%s: got alerts for %q, want %q", row.what, got, row.want)
		}
	}
}

func TestClusterDomain(t *testing.T) {
	for search, want := range map[string]string{
		`"shop.svc.K8s.example.", "svc.k8s.example", "k8s.example", "corp.example"`: "k8s.example",
		`"a.example", "b.example", "example"`:                                       "",
		`"shop.svc.*", "svc.*", "*"`:                                                "",
	} {
		if got := identity.ClusterDomainOf(runtimes.SearchDomains("", []byte(`{"dns": {"Searches": [`+search+`]}}`))); got != want {
			t.Errorf("%s: got %q, want %q", search, got, want)
		}
	}
}

func TestOnlyPiecesThatStayUnmergedAreReported(t *testing.T) {
	var last piece
	for i, size := range []int{1, 2, 2, 2, 2} {
		got := last.mayBeMerged(packet.Packet{Protocol: identity.TCP, Payload: make([]byte, size)})
		if want := i < 4; got != want {
			t.Errorf("segment %d: got %t, want %t", i, got, want)
		}
	}
}

func TestAnEmptySearchListExpandsNothing(t *testing.T) {
	for config, want := range map[string]int{`{"docker": {"ResolvConf": "nameserver 127.0.0.11\n"}}`: 1, `{"dns": {"Servers": ["192.0.2.53"]}}`: 1, `{}`: 0} {
		d, now := newDenials(runtimes.SearchDomains("", []byte(config))), time.Now()
		d.see("db", sighting{at: now, exists: true}, false)
		d.see("db.vendor.example", sighting{at: now, stopped: true}, true)
		if got := d.due(now.Add(searchTime), func(string) bool { return false }); len(got) != want {
			t.Errorf("%s: got denials %v, want %d", config, got, want)
		}
	}
}
