package alert

import (
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestStepsOfSlowScanAreOneIncident(t *testing.T) {
	const closed, listening = 1, 5430 // the first of several ports
	for _, tt := range []struct {
		name          string
		first, second uint16
		pause         time.Duration
		ack, one      bool
	}{
		{"two closed ports", closed, closed + 1, time.Hour, false, true},
		{"after an acknowledgement", closed, closed + 1, time.Hour, true, false},
		{"two days apart", closed, closed + 1, 48 * time.Hour, false, false},
		{"a closed port after an open one", listening, closed, time.Hour, false, false},
		{"an open port after a closed one", closed, listening, time.Hour, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene(t, onlyWebMayCallDB)
			j := &Judge{Now: s.clock.read, Listens: func(_ *identity.Workload, _ identity.Protocol, port uint16) bool { return port >= listening }}
			f := &Folder{Now: s.clock.read}
			deny := func(port uint16) Alert {
				f.Add(*j.Judge(s.seen(policy.Ingress, evil, db, identity.TCP, port, policy.Deny)), policy.Ingress)
				sent := testFolder{f, s.clock}.see(time.Minute)
				if len(sent) != 1 {
					t.Fatalf("port %d: sent %+v", port, sent)
				}
				return sent[0]
			}
			first := deny(tt.first)
			if tt.ack {
				f.Ack(first.ID)
			}
			s.clock.forward(tt.pause)
			second := deny(tt.second)
			if (second.ID == first.ID) != tt.one || second.NeedsOwnID(first.ID) != tt.one || first.NeedsOwnID(first.ID) {
				t.Errorf("IDs %s and %s with %+v; want one incident: %t", first.ID, second.ID, second.Details, tt.one)
			}
			if own := second.ownID(); own == first.ID || second.NeedsOwnID(own) {
				t.Errorf("the second alert cannot be allowed by itself as %s", own)
			}
		})
	}
}
