package rollout

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestAnswerDecidesOnlyAboutItsClients(t *testing.T) {
	evidence := []api.Connection{{Client: "10.88.0.77", Server: "shop/db", Protocol: "TCP", Port: 5432}}
	for _, tt := range []struct {
		question, client string
		port             uint16
		want             bool
	}{
		{"unidentified:shop/db", "10.88.0.77", 5432, true},
		{"unidentified:shop/db", "10.88.0.77", 8080, false},
		{"unidentified:shop/db", "203.0.113.7", 5432, false},
		{"unidentified:shop/db", "world", 5432, false},
		{"published:shop/db:TCP/5432", "world", 5432, true},
		{"published:shop/db:TCP/5432", "world", 8080, false},
	} {
		edge := api.Edge{Client: tt.client, Server: "shop/db", Protocol: "TCP", Port: tt.port}
		if got := decidesClient(api.Question{ID: tt.question, Evidence: evidence}, edge); got != tt.want {
			t.Errorf("%s is about %s on port %d: got %t, want %t", tt.question, tt.client, tt.port, got, tt.want)
		}
	}
}
