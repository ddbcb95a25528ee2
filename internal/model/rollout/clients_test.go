package rollout

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestNotesNameUnidentifiedClients(t *testing.T) {
	f := &Facts{
		unprotected: []api.Unprotected{{Name: "assistant", HostNetwork: true}, {Name: "vpn"}},
		warnings:    []api.Warning{{Text: "set annotateK8sNode", Kind: api.WarningClients}, {Text: "unrelated"}},
	}
	got := Assess(f, &Options{}).Notes
	if !slices.Equal(got, []string{"set annotateK8sNode"}) {
		t.Errorf("got the notes %q, want the setting", got)
	}
	if got := (&Run{Facts: f, Opts: &Options{All: true}, Report: NewReport()}).onHostNetwork(); !slices.Equal(got, []string{"assistant"}) {
		t.Errorf("got the clients %q, want the container on the host network", got)
	}
}
