package rollout

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestNotesNameUnidentifiedClients(t *testing.T) {
	f := &Facts{
		unprotected: []api.Unprotected{{Name: "assistant", HostNetwork: true}, {Name: "vpn"}},
		warnings:    []api.Warning{{Text: "set annotateK8sNode", Kind: api.WarningClients}, {Text: "unrelated"}},
	}
	got := Assess(f, &Options{}).Notes
	if len(got) != 2 || got[0] != "set annotateK8sNode" || !strings.HasSuffix(got[1], "without an alert: assistant") {
		t.Errorf("got %q, want the setting and the container on the host network", got)
	}
}
