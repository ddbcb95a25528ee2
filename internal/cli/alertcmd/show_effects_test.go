package alertcmd

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestCallsOfAnAlert(t *testing.T) {
	al := &alert.Alert{Details: &alert.Details{Edges: []alert.Edge{
		{Server: "shop/db", Protocol: identity.TCP, Port: 443},
		{Server: "192.0.2.1", Protocol: identity.TCP, Port: 443},
		{Server: "192.0.2.2", Name: "a.example", Protocol: identity.TCP, Port: 443},
	}}}
	al.Client.Service = "shop/web"

	for _, c := range []struct {
		client, server string
		names          []string
		want           bool
	}{
		{"shop/web", "shop/db", nil, true},
		{"shop/api", "shop/db", nil, false},
		{"shop/web", "192.0.2.1", nil, true},
		{"shop/web", "192.0.2.1", []string{"b.example"}, false},
		{"shop/web", "192.0.2.2", []string{"a.example"}, true},
		{"shop/web", "192.0.2.2", []string{"a.example", "b.example"}, false},
	} {
		if got := hasCall(al, api.Edge{Client: c.client, Server: c.server, Names: c.names, Protocol: "TCP", Port: 443}); got != c.want {
			t.Errorf("%s → %s %v: got %t, want %t", c.client, c.server, c.names, got, c.want)
		}
	}
}
