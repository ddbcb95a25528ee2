package protect

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func TestNodesShareRowOfOutside(t *testing.T) {
	for nodePort, want := range map[string]string{
		"TCP/80":   "CLIENT          MAY CALL\noutside, nodes  shop/web TCP/80\n",
		"TCP/9100": "CLIENT      MAY CALL\noutside     shop/web TCP/80\nevery node  shop/web TCP/9100\n",
	} {
		var out strings.Builder
		rows := callRows(portsByEnds{
			outside:   {"shop/web": {{Name: "TCP/80"}}},
			everyNode: {"shop/web": {{Name: nodePort}}},
		}, false)
		printCalls(cli.NewView(&out, cli.Platform{}, false), CallTable{Rows: rows})
		if got := out.String(); got != want+"\n" {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
	}
}
