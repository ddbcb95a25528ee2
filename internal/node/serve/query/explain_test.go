package query

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestOtherFamilyNotes(t *testing.T) {
	pod := func(v4, v6 string) identity.Peer {
		return resolve.PodPeer(&identity.Workload{Addrs: []netip.Addr{netip.MustParseAddr(v4), netip.MustParseAddr(v6)}})
	}
	c := policy.Connection{Client: pod("10.1.0.2", "fd00::2"), Server: pod("10.1.0.3", "fd00::3"), Protocol: identity.TCP, Port: 80}
	allowsBoth := func(policy.Connection) policy.Verdict { return policy.Allow }
	allowsIPv4 := func(c policy.Connection) policy.Verdict {
		if c.Server.Addr.Is4() {
			return policy.Allow
		}
		return policy.Deny
	}

	const about = "this is about 10.1.0.2; from fd00::2 to fd00::3, "
	for _, tc := range []struct {
		name, server     string
		verdict, outcome func(policy.Connection) policy.Verdict
		want             []string
	}{
		{"no difference", "shop/db", allowsBoth, allowsBoth, nil},
		{"the packets differ", "shop/db", allowsIPv4, allowsIPv4, []string{about + "the verdict is deny"}},
		{"only policy differs", "shop/db", allowsIPv4, allowsBoth, []string{about + "the verdict of policy is deny"}},
		{"an address chooses the family", "10.1.0.3", allowsIPv4, allowsIPv4, nil},
	} {
		got := otherFamilyNotes(api.ExplainRequest{Client: "shop/web", Server: tc.server}, c, tc.verdict, tc.outcome)
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestNoteClaimsNoLookup(t *testing.T) {
	host := identity.Peer{Kind: identity.World, Addr: netip.MustParseAddr("203.0.113.10")}
	c := policy.Connection{Server: host, Names: []string{"api.example"}}
	for server, want := range map[string]string{
		"203.0.113.10": "shop/web knows 203.0.113.10 as api.example",
		"api.example":  "after a lookup, shop/web knows 203.0.113.10 as api.example",
	} {
		got := resolutionNotes(nil, directory.Words{}, api.ExplainRequest{Client: "shop/web", Server: server}, c)
		if len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %q, want %q", server, got, want)
		}
	}
}
