package kubesync

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

func TestCommandsShareNoChangeWithOtherTools(t *testing.T) {
	tool, plugin := api.ObjectChange{Who: "kubectl"}, api.ObjectChange{Who: policyhistory.PluginManager}
	deletion := api.ObjectChange{Policies: []api.PolicyEdit{{Before: "text", Removed: true}}}
	removedRule := api.ObjectChange{Policies: []api.PolicyEdit{{Before: "text"}}}
	for name, tt := range map[string]struct {
		a, b api.ObjectChange
		want bool
	}{
		"two tools":                     {tool, api.ObjectChange{Who: "helm"}, true},
		"a tool and the plugin":         {tool, plugin, false},
		"a tool and a deletion":         {tool, deletion, true},
		"a tool and a removed rule":     {tool, removedRule, false},
		"the plugin and a removed rule": {plugin, removedRule, true},
		"a deletion and a removed rule": {deletion, removedRule, true},
	} {
		if mayShareChange(tt.a, tt.b) != tt.want || mayShareChange(tt.b, tt.a) != tt.want {
			t.Errorf("%s: want %t in both orders", name, tt.want)
		}
	}
}
