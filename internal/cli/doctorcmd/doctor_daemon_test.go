package doctorcmd

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestWaitsOnlyForFirstRules(t *testing.T) {
	for _, pending := range []bool{true, false} {
		degraded := []api.Workload{{Namespace: "shop", Name: "db", Error: "no rules", Pending: pending}}
		status := func(context.Context) (api.Status, error) {
			s := api.Status{Nodes: []api.NodeStatus{{Node: "n1", Workloads: 1, Degraded: degraded}}}
			degraded = nil
			return s, nil
		}

		var d doctor
		d.settledDaemon(t.Context(), nil, status)
		if failed := slices.ContainsFunc(d.findings, func(f finding) bool { return f.State == checkFail }); failed == pending {
			t.Errorf("pending %t: got %+v, want failed=%t", pending, d.findings, !pending)
		}
	}
}

func TestNodesThatUseNRI(t *testing.T) {
	var d doctor
	d.nodes([]api.NodeStatus{
		{Node: "n1", Attachment: api.AttachmentChain},
		{Node: "n2", Attachment: api.AttachmentNRI, AttachmentReason: "the runtime calls only cilium-cni"},
	})
	var got []string
	for _, f := range d.findings {
		if f.Check == "attachment" {
			got = append(got, f.State+" "+f.Nodes[0])
		}
	}
	if want := []string{checkOK + " n1", checkWarn + " n2"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRemedyForDeadNode(t *testing.T) {
	for kubernetes, want := range map[bool]string{true: "Kubernetes no longer has it", false: ": bulkhead cluster forget --help"} {
		d := doctor{kubernetes: kubernetes}
		d.cluster(&api.Members{}, []api.MissingNode{{Node: "n4", Reason: "it is down"}})
		if got := d.findings[0].Do; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}

func TestRemedyForForgottenNode(t *testing.T) {
	d := doctor{kubernetes: true}
	d.outages(api.Status{
		Missing: []api.MissingNode{{Node: "n3"}, {Node: "n4", Forgotten: true}},
		Down:    []api.DownNode{{Node: "n3"}, {Node: "n4"}},
	})
	for i, want := range []string{"restart the daemon's pod", "cluster forget n4 --undo"} {
		if got := d.findings[i].Do; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
