package daemon

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestLearnedNetworkSetup verifies that the NAT rules of an init container are learned and survive a restart, that a
// deviation raises an alert, and that the deviation can be allowed.
func TestLearnedNetworkSetup(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	// setUp starts a pod that adds a table. It then flushes the ruleset, which always raises an alert, and waits
	// for that alert, so that the table has been classified.
	setUp := func(name, table string) {
		p := n.pod(name)
		d.add(p)
		for _, command := range []string{"add table ip " + table, "flush ruleset"} {
			n.must(exec.Command("nsenter", "--net="+p.path(), "nft", command).Run())
		}
		d.wantAlert(alert.Tamper, "for the flush", func(a alert.Alert) bool {
			return strings.Contains(a.Reason, "flushed") && a.Severity == alert.Critical && slices.Contains(a.Details.Workloads, "shop/"+name)
		})
	}
	want := func(workloads ...string) (id string) {
		t.Helper()
		var got []string
		for _, a := range d.alertsOf(alert.Tamper) {
			if !strings.Contains(a.Reason, "flushed") {
				got, id = append(got, a.Details.Workloads...), a.ID
			}
		}
		if !slices.Equal(got, workloads) {
			t.Fatalf("alerts for the tables of %q, want %q", got, workloads)
		}
		return id
	}
	setUp("web-1", "nat")
	d.mode("*", "enforce")
	d.stop()
	d = n.start()
	setUp("web-2", "nat")
	want()

	setUp("web-3", "raw")
	id := want("shop/web-3")
	change, err := d.client.AlertChange(ctx, api.AlertChangeRequest{ID: id, Allow: true})
	if err != nil || !slices.Equal(change.Learn, []string{"in shop/web: table ip raw was changed at start"}) {
		t.Fatalf("alerts allow: %+v, %v", change, err)
	}
	_, err = d.client.MarkAlert(ctx, api.AlertMark{ID: id, Learn: true})
	n.must(err)
	setUp("web-4", "raw")
	want("shop/web-3")
}
