package firewall

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// These tests fill the sets with counters. To the rules, that is the same as a failed allocation of a counter.

// fillCounted fills the sets with counters of a table with keys that no packet has.
func fillCounted(t *testing.T, s *nft.Socket, table *Table) {
	t.Helper()
	for _, set := range table.Sets {
		if !set.Counted {
			continue
		}
		fill := Change{Op: AddElements, Table: table, Name: set.Name, Set: set, Timeout: time.Hour}
		for i := range set.Size {
			key := make([]byte, set.Key.Size())
			binary.BigEndian.PutUint32(key, i)
			fill.Elements = append(fill.Elements, Element{Key: string(key)})
		}
		if err := s.CommitChanges(0, fill); err != nil {
			t.Fatal(err)
		}
	}
}

// applyWithoutCounters applies rules under which no connection gets an element with a counter.
func (l *crowdLab) applyWithoutCounters(mode policy.Mode, sides policy.Sides) {
	l.Helper()
	l.small = []string{"seen_", "denied_"}
	l.apply(mode, sides)
	fillCounted(l.T, l.pod.ns.workloadSock, l.pod.ns.have.Tables[0])
}

func (l *crowdLab) meter(of *Namespace) (read func() Usage) {
	m, err := NewMeter(MeterConfig{Namespace: l.pod.path, Of: of})
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { m.Close() })
	return func() Usage {
		u, err := m.Read()
		if err != nil {
			l.Fatal(err)
		}
		return u
	}
}

// A connection without a counter is logged once, and a daemon that starts later finds it too.
func TestReportedWithoutCounter(t *testing.T) {
	t.Parallel()
	for mode, denial := range map[policy.Mode]policy.Verdict{policy.AlertMode: policy.Alert, policy.Enforce: policy.Deny} {
		t.Run(mode.String(), func(t *testing.T) {
			eachCrowdLab(t, nil, func(l *crowdLab) { testReportedWithoutCounter(l, mode, denial) })
		})
	}
}

func testReportedWithoutCounter(l *crowdLab, mode policy.Mode, denial policy.Verdict) {
	reader, err := NewReader(ReaderConfig{Namespace: l.pod.path, Confirm: true})
	if err != nil {
		l.Fatal(err)
	}
	records := kerneltest.Records(l, reader)
	l.pod.serve(l, 80, 80)
	l.applyWithoutCounters(mode, ingress(l.wholeCrowd()...))

	l.call("tcp", 0)
	l.call("tcp", 0)
	l.call("udp", 1)
	passes := mode != policy.Enforce
	if got := l.stranger.talks("tcp", l.at(l.pod, 80), kerneltest.Patience(passes)); got != passes {
		l.Errorf("the stranger passes: %v", got)
	}
	l.call("tcp", 2)

	late := l.meter(nil)().Met
	for _, want := range []struct {
		client  netip.Addr
		verdict policy.Verdict
	}{{l.peer(0), policy.Allow}, {l.peer(1), policy.Allow}, {l.stranger.addr(l.v6), denial}, {l.peer(2), policy.Allow}} {
		got := kerneltest.Next(l, records)
		for got.Sensor == flow.AtGuard {
			got = kerneltest.Next(l, records)
		}
		if got.Client != want.client || got.Verdict != want.verdict {
			l.Errorf("logged %s %s, want %s %s", got.Client, got.Verdict, want.client, want.verdict)
		}
		if !slices.ContainsFunc(late, func(r flow.Record) bool { return r.Client == want.client && r.Count == 1 }) {
			l.Errorf("no late record for %s", want.client)
		}
	}
}

// A revocation closes a connection without a counter that was opened after the sets were last read.
func TestRevokedWithoutCounter(t *testing.T) {
	t.Parallel()
	for protocol, port := range map[identity.Protocol]uint16{identity.TCP: 80, identity.AnyProtocol: 0} {
		l := newCrowdLab(t, true, false, nil)
		l.crowd.talk(t, 80)
		allow := func(a netip.Addr) policy.Entry { return testEntry(a.String(), protocol, port, port) }
		var others []policy.Entry // with few peers, a revocation would also change rules
		for i := range crowdSize {
			others = append(others, allow(l.peer(i)))
		}
		withServer := append(slices.Clip(others), allow(l.crowd.v4))
		l.applyWithoutCounters(policy.Enforce, egress(withServer...))
		l.meter(l.pod.ns)()
		l.apply(policy.Enforce, egress(withServer[1:]...))
		if !l.pod.ns.connectedPeers.known {
			t.Fatal("the first revocation did not list the sockets")
		}

		open := l.pod.listen(t, l.at(l.crowd, 80))
		l.apply(policy.Enforce, egress(others[1:]...))
		select {
		case <-open.err:
		case <-time.After(kerneltest.Patience(true)):
			t.Errorf("protocol %v: the revoked connection is still open", protocol)
		}
	}
}

func TestNodeFilterReportsWithoutCounter(t *testing.T) {
	t.Parallel()
	l := newFilterLab(t)
	s, err := nft.Open(l.node.path)
	l.check(err)
	defer s.Close()
	active, err := s.ReadTable(&Table{Place: AtNode, Family: FamilyINet, Name: nodefilter.MasqueradeTable})
	l.check(err)
	fillCounted(t, s, active.Table)

	l.put("server", l.ingress(policy.Enforce, ingress()))
	l.want("denied", l.vip, false)
	l.wantRecords(policy.Deny, 80)
	l.put("server", l.ingress(policy.Enforce, ingress(allows(l.client)...)))
	l.want("allowed", l.vip, true)
	l.wantRecords(policy.Allow, 80)
	if again, err := l.filter.Read(); err != nil || len(again) > 0 {
		t.Errorf("second reading: %+v, %v", again, err)
	}
}
