package alert

import (
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// scanScene has a client that tries the ports of db, which policy denies.
type scanScene struct {
	*scene
	folder     *Folder
	dispatcher *Dispatcher
}

func newScanScene(t *testing.T, listens bool) scanScene {
	s := newScene(t, onlyWebMayCallDB)
	s.modes["shop/db"] = policy.Enforce
	j := &Judge{Now: s.clock.read, Listens: func(*identity.Workload, identity.Protocol, uint16) bool { return listens }}
	f := &Folder{Now: s.clock.read}
	return scanScene{s, f, NewDispatcher(j, f, nil)}
}

// try calls n ports, and returns the open alerts.
func (s scanScene) try(first, n uint16) []Alert {
	s.clock.now = s.clock.now.Add(time.Second)
	for port := first; port < first+n; port++ {
		s.dispatcher.Report(s.seen(policy.Ingress, evil, db, identity.TCP, port, policy.Deny))
	}
	for range 5 {
		s.dispatcher.Work()
		s.clock.now = s.clock.now.Add(time.Second)
	}
	return slices.DeleteFunc(s.folder.List(), func(a Alert) bool { return !a.Details.Acked.IsZero() })
}

func TestAcknowledgementEndsAScan(t *testing.T) {
	for name, listens := range map[string]bool{"closed ports": false, "a sweep": true} {
		t.Run(name, func(t *testing.T) {
			s := newScanScene(t, listens)
			open := s.try(1000, 30)
			if len(open) != 1 || open[0].Kind != PortScan {
				t.Fatalf("got %+v, want one scan", open)
			}
			scan := open[0]
			s.folder.Ack(scan.ID)

			if open := s.try(1000, 30); len(open) > 0 {
				t.Errorf("the same attempts have opened %+v", open)
			}
			if all := s.folder.List(); len(all) != 1 || all[0].Count != 2*scan.Count {
				t.Errorf("got %+v, want the scan with twice its count", all)
			}

			open = s.try(4444, 1)
			if len(open) != 1 || open[0].Kind != DeniedBy || open[0].Port != 4444 || open[0].ID == scan.ID {
				t.Fatalf("got %+v, want an alert with a new ID for the port that the scan never tried", open)
			}

			open = s.try(2000, 30)
			if len(open) != 1 || open[0].Kind != PortScan || open[0].ID == scan.ID || open[0].Ports != 31 {
				t.Errorf("got %+v, want a second scan of 31 ports with its own ID", open)
			}
		})
	}
}

func TestAcknowledgedScanHidesNoOtherCause(t *testing.T) {
	for name, edit := range map[string]func(*Case){
		"a call that has worked": func(c *Case) { c.Worked = c.Record.Time },
		"a foreign program":      func(c *Case) { c.Process = &flow.Process{Command: "/tmp/nc", NotInImage: "written"} },
	} {
		s := newScanScene(t, false)
		s.folder.Ack(s.try(1000, 30)[0].ID)

		c := s.seen(policy.Ingress, evil, db, identity.TCP, 1001, policy.Deny)
		edit(&c)
		s.dispatcher.Report(c)
		if open := s.try(0, 0); len(open) != 1 || open[0].Port != 1001 {
			t.Errorf("%s: got %+v, want an alert about it", name, open)
		}
	}
}

func TestAcknowledgedScanOfAnotherNodeIsNoEvidence(t *testing.T) {
	other, s := newScanScene(t, false), newScanScene(t, false)
	share := func() {
		changed, _ := other.folder.News()
		for i := range changed {
			s.dispatcher.Hear("other", changed[i].Key, &changed[i])
		}
	}
	id := other.try(1000, 30)[0].ID
	share()
	other.folder.Ack(id)
	share()

	s.clock.now = other.clock.now
	if open := s.try(4444, 1); len(open) != 1 || open[0].Kind != DeniedBy {
		t.Errorf("got %+v, want one denial", open)
	}
}
