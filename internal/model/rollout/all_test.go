package rollout

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestCoveringCommand(t *testing.T) {
	projects := []api.ServiceMode{
		{Service: "default/shop-web", Project: "shop"},
		{Service: "default/shop-db", Project: "shop"},
		{Service: "default/ops-mon", Project: "ops"},
		{Service: "default/alone"},
	}
	namespaces := []api.ServiceMode{{Service: "default/web"}, {Service: "default/db"}, {Service: "ops/mon"}}

	for _, c := range []struct {
		modes          []api.ServiceMode
		services, want string
	}{
		{projects, "default/shop-web default/shop-db", "-n shop"},
		{projects, "default/shop-web default/ops-mon", "-A"},
		{projects, "default/alone", "-A"},
		{namespaces, "default/web default/db", "-n default"},
		{namespaces, "default/web ops/mon", "-A"},
	} {
		f := &Facts{Modes: c.modes}
		if got := f.Covering(strings.Fields(c.services)).String(); got != "bulkhead protect "+c.want {
			t.Errorf("%s: got %q, want %s", c.services, got, c.want)
		}
	}
}
