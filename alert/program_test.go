package alert

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// A dropped program that repeats an ordinary call must not vanish in the alert for that call, even an acknowledged one.
func TestDroppedProgramEscalates(t *testing.T) {
	d := newDenials()
	own := Party{Service: "shop/web", Process: &flow.Process{Command: "/bin/app"}}
	d.deny(own, 80)
	if a := d.List()[0]; a.Severity != Medium || len(a.Subjects()) != 1 {
		t.Fatalf("got %+v, want a medium alert about one call", a)
	}
	d.Ack(d.List()[0].ID)
	d.now = d.now.Add(time.Second)

	d.deny(Party{Service: "shop/web", Process: &flow.Process{Command: "/tmp/x", NotInImage: program.Written}}, 80)
	d.deny(own, 80)
	a := d.List()[0]
	if a.Severity != High || !a.Details.Acked.IsZero() || a.Client.Process.Command != "/tmp/x" || strings.Count(a.Reason, "written after") != 1 {
		t.Errorf("got %+v, want an open, high alert that says why", a)
	}

	// The call and the programs are decided separately.
	if got := a.Only(program.Subject).Details; len(got.Edges) > 0 || !slices.Equal(got.Changes, []string{program.Usual}) {
		t.Errorf("%s selects %+v", program.Subject, got)
	}
	if got := a.Only("shop/db:TCP/80").Details; len(got.Edges) != 1 || len(got.Changes) > 0 {
		t.Errorf("the call selects %+v", got)
	}
}
