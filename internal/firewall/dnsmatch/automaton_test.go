package dnsmatch

import (
	"cmp"
	"errors"
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/dnspacket"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/packet"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (a *Automaton) accepts(s State, data []byte) bool {
	for _, c := range data {
		s = cmp.Or(a.Edges[Edge{s, c}], a.Otherwise[s], s)
	}
	return s&Accepting != 0
}

// The kernel follows the default transitions for some bytes beyond the end of a packet.
func TestDefaultsKeepTheVerdict(t *testing.T) {
	a, err := Compile(append(policy.LookupRules{}.Patterns(), "a*b?.example"))
	if err != nil {
		t.Fatal(err)
	}
	for from, to := range a.Otherwise {
		if from&Accepting != to&Accepting {
			t.Errorf("state %#x leads to %#x, want the same verdict", from, to)
		}
	}
}

func TestLimit(t *testing.T) {
	patterns := policy.LookupRules{}.Patterns()
	for i := range policy.MaxLookupNames {
		patterns = append(patterns, fmt.Sprintf("%sservice-%d.eu-west-1.api.vendor%[2]d.example", []string{"", "*."}[i%2], i))
	}
	if _, err := Compile(patterns); err != nil {
		t.Errorf("the longest list: got %v, want no error", err)
	}
	if _, err := Compile([]string{"*a??????????????????b*.example"}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want %v", err, ErrTooLarge)
	}
}

// FuzzQuery checks that a resolver finds an allowed name in whatever the automaton accepts.
func FuzzQuery(f *testing.F) {
	const pattern = "*.a?c*.example"
	a, err := Compile([]string{pattern})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(dnstest.Framed(dnstest.Query("x.abc.example", true)))
	f.Add(dnstest.Framed(dnstest.Query("x.abd.example", false)))
	f.Fuzz(func(t *testing.T, data []byte) {
		names := dnspacket.QueriedNames(packet.Packet{Protocol: identity.TCP, Payload: data})
		if len(names) > 0 && a.accepts(Stream(0), data) && !policy.MatchesName(pattern, names[0]) {
			t.Errorf("a query for %q is accepted", names[0])
		}
	})
}
