package flow

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestPortRanges(t *testing.T) {
	const visitor, partner = "198.51.100.20", "203.0.113.9"
	dense := []uint16{10010, 10030, 10060, 10100, 10130, 10170}
	scattered := append([]uint16{13000, 15500, 19000}, dense...)
	publish := func(w *identity.Workload) {
		for port := uint16(10000); port < 10200; port++ {
			w.HostPorts = append(w.HostPorts, identity.HostPort{Protocol: identity.TCP, Port: port, Target: port})
		}
	}
	listening := Options{Listening: map[identity.Service][]identity.ContainerPort{}}
	for _, port := range scattered[:3] {
		db := identity.Service{Namespace: "shop", Name: "db"}
		listening.Listening[db] = append(listening.Listening[db], identity.ContainerPort{Protocol: identity.TCP, Port: port})
	}

	for _, tt := range []struct {
		name           string
		client, server string
		ports          []uint16
		configure      func(*identity.Workload)
		options        Options
		open           string // the questions without an answer
		allowed        map[uint16]bool
	}{
		{name: "one pool", client: visitor, server: dbAddr, ports: dense, open: "[published:shop/db:TCP/9850]"},
		{name: "one answer for a pool", client: visitor, server: dbAddr, ports: dense, options: answer("published:shop/db:TCP/9850=outside"),
			open: "[]", allowed: map[uint16]bool{10200: true, 11000: false}},
		{name: "a published range", client: visitor, server: dbAddr, ports: dense[:2], configure: publish, open: "[published:shop/db:TCP/10000]"},
		{name: "its answer", client: visitor, server: dbAddr, ports: dense[:2], configure: publish, options: answer("published:shop/db:TCP/10000=addresses"),
			open: "[]", allowed: map[uint16]bool{10000: true, 10199: true, 10200: false}},
		{name: "an earlier answer about one port", client: visitor, server: dbAddr, ports: dense[:1], configure: publish,
			options: answer("published:shop/db:TCP/10010=nobody", "published:shop/db:TCP/10011=outside"), allowed: map[uint16]bool{10010: false, 10199: true}},
		{name: "scattered ports", client: visitor, server: dbAddr, ports: scattered, open: "[ports:shop/db:TCP]"},
		{name: "their range", client: visitor, server: dbAddr, ports: scattered, options: answer("ports:shop/db:TCP=10000-20000"),
			open: "[published:shop/db:TCP/10000]", allowed: map[uint16]bool{17000: true, 9999: false, 20001: false}},
		{name: "no range", client: visitor, server: dbAddr, ports: scattered, options: answer("ports:shop/db:TCP=observed"),
			allowed: map[uint16]bool{10010: true, 10011: false}},
		{name: "fixed ports beside a pool", client: strangerAddr, server: dbAddr, ports: scattered, options: listening, open: "[]"},
		{name: "an outside server", client: dbAddr, server: partner, ports: scattered, open: "[remote-ports:shop/db:TCP]"},
		{name: "its range", client: dbAddr, server: partner, ports: scattered, options: answer("remote-ports:shop/db:TCP=10000-20000"),
			open: "[]", allowed: map[uint16]bool{17000: true, 20001: false}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := sharedBy("shop")
			if tt.configure != nil {
				h.configure(dbAddr, tt.configure)
			}
			for _, port := range tt.ports {
				h.call(tt.client, tt.server, identity.TCP, port)
			}
			p := h.propose(t, tt.options)

			var open []string
			for _, q := range p.Questions {
				if q.Open() && q.Required {
					open = append(open, q.ID)
				}
			}
			if got := fmt.Sprint(open); tt.open != "" && got != tt.open {
				t.Errorf("got the questions %s, want %s", got, tt.open)
			}
			for port, want := range tt.allowed {
				if got := h.allows(parse(t, p.YAML), tt.client, tt.server, port); got != want {
					t.Errorf("port %d: got allowed %t, want %t:\n%s", port, got, want, p.YAML)
				}
			}
		})
	}
}
