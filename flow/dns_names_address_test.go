package flow

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func answerAt(name string, host int) Answer {
	return Answer{Names: []string{name}, Addrs: []AnswerAddr{{Addr: netip.AddrFrom4([4]byte{198, 18, byte(host >> 8), byte(host)})}}}
}

// The counts by pattern must agree with the names themselves, through evictions, sweeps and changes of policy.
func TestOpeningsAgreeWithNames(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	patterns := []string{"*.example", "*.z0.example", "h1*.z1.example", "h2.z0.example", "h2.z0.example"}
	var entries []policy.NameEntry
	for i, p := range patterns {
		entries = append(entries, policy.NameEntry{Name: p, Protocol: identity.TCP, Port: uint16(i + 1), EndPort: uint16(i + 1)})
	}

	n := NewNames(NameLimits{Total: 40, PerPattern: 12})
	now := time.Unix(0, 0)
	for step := range 3000 {
		now = now.Add(3 * time.Second)
		switch random.IntN(20) {
		case 0:
			n.SetPatterns(patterns[random.IntN(len(patterns)):])
		case 1:
			n.Sweep(func(a netip.Addr) bool { return a.As4()[3] < 2 }, now)
		default:
			n.Learn(answerAt(fmt.Sprintf("h%d.z%d.example", random.IntN(14), random.IntN(3)), random.IntN(6)), nil, now)
		}

		addr := answerAt("", random.IntN(6)).Addrs[0].Addr
		openings, _ := n.Openings(addr, entries)
		for _, e := range entries {
			got := slices.ContainsFunc(openings, func(o policy.Entry) bool { return o.Port == e.Port })
			want := slices.ContainsFunc(n.Of(addr), func(name string) bool { return policy.MatchesName(e.Name, name) })
			if got != want {
				t.Fatalf("step %d: %s opens %s: %t, but its names are %v", step, e.Name, addr, got, n.Of(addr))
			}
		}
	}
}

func TestNamesOfOneBusyAddressLeaveRoom(t *testing.T) {
	n := NewNames(NameLimits{PerPattern: 100})
	n.SetPatterns([]string{"*.example"})
	now := time.Unix(0, 0)
	for i := range 100 {
		n.Learn(answerAt(fmt.Sprintf("t%d.example", i), 0), nil, now)
	}
	n.Sweep(func(netip.Addr) bool { return true }, now)

	for i := 1; i < 300; i++ {
		a := answerAt(fmt.Sprintf("other%d.example", i), i)
		if n.Learn(a, nil, now); len(n.Of(a.Addrs[0].Addr)) == 0 {
			t.Fatalf("address %d was refused", i)
		}
	}
	if got := n.Of(answerAt("", 0).Addrs[0].Addr); len(got) != 1 {
		t.Errorf("the address in use has the names %v, want one", got)
	}
}
