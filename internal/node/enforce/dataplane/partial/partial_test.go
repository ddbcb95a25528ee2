package partial

import (
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var networks = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/64")}

// sides parses "INGRESS | EGRESS". A side lists hosts of a network: "1" allows port 80, "1:81" another port, "net"
// the whole network, "9" is built in, "!1" denies, and "open" leaves the side open.
func sides(network netip.Prefix, text string) policy.Sides {
	side := func(text string) policy.Side {
		lists := map[bool][]policy.Entry{}
		for word := range strings.FieldsSeq(strings.ReplaceAll(text, "open", "")) {
			word, denied := strings.CutPrefix(word, "!")
			host, port, _ := strings.Cut(word, ":")
			e := policy.Entry{Peer: network, Protocol: identity.TCP, Port: 80, EndPort: 80}
			if n, err := strconv.Atoi(port); err == nil {
				e.Port, e.EndPort = uint16(n), uint16(n)
			}
			if host != "net" {
				e.Peer = identity.Single(netip.MustParseAddr(strings.TrimSuffix(network.Addr().String(), "0") + host))
			}
			if host == "9" {
				e.Rule = "built-in node"
			}
			lists[denied] = append(lists[denied], e)
		}
		return policy.Side{Isolated: text != "" && !strings.Contains(text, "open"), Entries: policy.ListOf(lists[false]...), Denied: policy.ListOf(lists[true]...)}
	}
	ingress, egress, _ := strings.Cut(text, "|")
	return policy.Sides{Ingress: side(ingress), Egress: side(egress)}
}

func TestFit(t *testing.T) {
	const limit = 3
	for _, row := range []struct{ name, active, want, result string }{
		{"active peers stay", "4 5 6", "1 4 5 6", "4 5 6"},
		{"a removal makes room", "4 5 6", "1 2 4 6", "1 4 6"},
		{"lowered limit", "1 2 3 4 5", "1 2 3 4 6", "1 2 3 4"},
		{"built-in entries are added", "1 2 3", "1 2 3 4 9", "1 2 3 9"},
		{"new ports wait", "1", "1 1:81 1:82 2", "1 2"},
		{"denials come first", "net 1:81", "net 1:81 2:81 !3", "net 1:81 !3"},
		{"denials of an open side", "open !1 !5", "open !2 !3 !4 !5", "open !2 !3 !5"},
		{"peers become a block", "1 2 3", "net 1:81 2:81 3:81", "net"},
		{"a block becomes too many peers", "net", "1 2 3 4", "net"},
		{"an open side stays open", "open !5", "1 2 3 4", "open !5"},
		{"the side that fits is isolated", "open | open", "1 2 3 4 | 1", "open | 1"},
		{"a side opens", "1 2 | 1", "1 2 3 4 | open", "1 2 3 | open"},
	} {
		for _, n := range networks {
			want := sides(n, row.want)
			got := Fit(want, sides(n, row.active), limit)
			if !got.Equal(sides(n, row.result)) {
				t.Errorf("%s: got %v, want %s", row.name, got, row.result)
			}
			if again := Fit(want, got, limit); !again.Equal(got) {
				t.Errorf("%s: the next reconcile changes %v to %v", row.name, got, again)
			}
		}
	}
}

func TestDefer(t *testing.T) {
	for _, row := range []struct {
		active, want string
		revoke       bool
		result       string
	}{
		{"open", "1", false, "open"},
		{"open !2", "1", true, "open !2"},
		{"1 2", "2 3", true, "2 3"},
		{"1 2", "2 3", false, "1 2 3"},
		{"1", "open", true, "open"},
		{"1", "open", false, "1"},
		{"open", "open !1", false, "open"},
	} {
		for _, n := range networks {
			if got := Defer(sides(n, row.want), sides(n, row.active), row.revoke); !got.Equal(sides(n, row.result)) {
				t.Errorf("%+v: got %v", row, got)
			}
		}
	}
}
