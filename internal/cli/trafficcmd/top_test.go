package trafficcmd

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func TestBusiest(t *testing.T) {
	edge := func(client string, bytes, count, denied uint64) api.Edge {
		return api.Edge{Client: client, Server: "shop/db", Protocol: "TCP", Port: 5432, Bytes: bytes, Count: count, Denied: denied}
	}
	before := api.Graph{Edges: []api.Edge{edge("shop/rests", 100, 1, 0), edge("shop/web", 1000, 10, 0), edge("shop/began-anew", 9000, 9, 0)}}
	now := api.Graph{Edges: []api.Edge{edge("shop/rests", 100, 1, 0), edge("shop/web", 3000, 14, 0), edge("shop/began-anew", 20, 0, 0),
		edge("shop/evil", 0, 0, 6), edge("shop/new", 90000, 2, 0)}}
	row := func(client string, bytes, count, denied float64) topEdge {
		return topEdge{Client: client, Server: "shop/db", Protocol: "TCP", Port: 5432, Bytes: bytes, Connections: count, Denied: denied}
	}
	want := []topEdge{row("shop/new", 45000, 1, 0), row("shop/web", 1000, 2, 0), row("shop/began-anew", 10, 0, 0), row("shop/evil", 0, 0, 3)}
	if diff := cmp.Diff(want, busiest(before, now, 2*time.Second, nil)); diff != "" {
		t.Error(diff)
	}
	if got := busiest(before, now, time.Second, cli.ServiceFilter{"shop/web"}); len(got) != 1 {
		t.Errorf("of shop/web: %+v", got)
	}
	for n, want := range map[float64]string{7: "7", 999: "999", 4210: "4.2k", 31e6: "31.0M", 2e12: "2000.0G"} {
		if got := byteRate(n); got != want {
			t.Errorf("%v is %s, want %s", n, got, want)
		}
	}
}
