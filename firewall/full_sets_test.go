package firewall

import (
	"bytes"
	"net"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A port in the fallback set lets raw segments out only to allowed clients, and never lets a SYN out.
func TestFallbackLimitsHandMadeSegments(t *testing.T) {
	t.Parallel()
	l := newCrowdLab(t, true, false, everyLimitedSet)
	l.pod.serve(t, 80, 0)
	l.apply(policy.Enforce, both(egress(), ingress(l.wholeCrowd()...)))
	for i := range crowdSize {
		l.call("tcp", i)
	}
	for _, row := range []struct {
		name      string
		to        *testWorkload
		from      uint16
		syn, want bool
	}{
		{"allowed client", l.crowd, 80, false, true},
		{"SYN", l.crowd, 80, true, false},
		{"another port", l.crowd, 81, false, false},
		{"denied client", l.stranger, 80, false, false},
	} {
		frame := forger{t, l.pod, row.to, l.pod.ifc.MAC, l.pod.v4, l.pod.v6}.tcp(row.from, 4000, row.syn, !row.syn)
		if got := l.pod.arrives(t, row.want, row.to, row.to, nil, frame); got != row.want {
			t.Errorf("%s: arrived=%v", row.name, got)
		}
	}
}

// Later fragments have no ports. A record of their data would let the workload send from any port that its client names.
func TestLaterFragmentsRecordNoPorts(t *testing.T) {
	eachCrowdLab(t, nil, func(l *crowdLab) {
		go echoUDP(l.socket(l.pod, 80))
		l.apply(policy.Enforce, both(egress(), ingress(l.wholeCrowd()...)))
		if !exchange(l.call("udp", 0), bytes.Repeat([]byte{0, 81}, 2000), kerneltest.Patience(true)) {
			l.Fatal("the fragmented request got no response")
		}
		if n := l.elements("served"); n != 1 {
			l.Errorf("%d requests recorded, want only that for port 80", n)
		}
	})
}

// When the guard cannot record another reset, denied clients stay denied and allowed ones pass.
func TestFullResetSet(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		l := newCrowdLab(t, true, v6, []string{"refused"})
		l.pod.serve(t, 80, 0)
		sides := both(egress(), ingress(l.wholeCrowd()...))
		sides.Ingress.OnDeny = policy.Reject
		l.apply(policy.Enforce, sides)
		guard := l.pod.ns.have.Tables[1]
		set := guard.Set("refused" + ruleset.Family{V6: v6}.Digit())
		fill := Change{Op: AddElements, Table: guard, Name: set.Name, Set: set}
		for i := range smallSet {
			fill.Elements = append(fill.Elements, ruleset.Access{Peer: l.peer(i)}.Element())
		}
		if err := l.pod.ns.commit([]Change{fill}); err != nil {
			t.Fatal(err)
		}
		if l.stranger.talks("tcp", l.at(l.pod, 80), kerneltest.Patience(false)) {
			t.Errorf("%s: a denied client passed", familyName(v6))
		}
		l.call("tcp", 0)
	}
}

// Rebuilding a reply set removes only the revoked clients.
func TestRebuiltReplySet(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		l := newCrowdLab(t, true, v6, nil)
		l.pod.serve(t, 80, 0)
		l.apply(policy.Enforce, egress())
		ns, conns := l.pod.ns, []net.Conn{l.call("tcp", 0), l.call("tcp", 1)}
		onlyFirst := ruleset.NewPermissions(l.pod.spec(policy.Enforce, ingress(testEntry(l.peer(0).String(), 0, 0, 0))), nil)
		guard := ns.have.Tables[1]
		set := guard.Set("served" + ruleset.Family{V6: v6}.Digit())
		changes, err := ns.rebuilt([]Change{{Table: guard, Name: set.Name, Set: set}}, onlyFirst)
		if err == nil {
			err = ns.commit(changes)
		}
		for i, c := range conns {
			if got := exchange(c, []byte("again"), kerneltest.Patience(i == 0)); err != nil || got != (i == 0) {
				t.Errorf("%s: client %d answered=%v, %v", familyName(v6), i, got, err)
			}
		}
	}
}
