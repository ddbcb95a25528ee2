package rollout

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestDecisionCommands(t *testing.T) {
	edge := api.Edge{Client: "a/web", Server: "a/ftp", Protocol: "TCP", Port: 30007}
	for _, tt := range []struct {
		pool      *api.PortPool
		out, want string
	}{
		{nil, "", "bulkhead allow a/web a/ftp TCP/30007, bulkhead deny a/web a/ftp TCP/30007"},
		{nil, "dir", "bulkhead allow a/web a/ftp TCP/30007 --out dir, bulkhead deny a/web a/ftp TCP/30007 --out dir"},
		{&api.PortPool{First: 30000, Last: 30100}, "",
			"bulkhead allow a/web a/ftp TCP/30000-30100, bulkhead deny a/web a/ftp TCP/30007"},
	} {
		commands := new(Facts).decisions(api.HeldEdge{Edge: edge, Pool: tt.pool}, &Options{Out: tt.out})
		if got := strings.Join(commands.Commands, ", "); got != tt.want {
			t.Errorf("got %s, want %s", got, tt.want)
		}
	}
}
