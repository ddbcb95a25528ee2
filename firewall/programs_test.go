package firewall

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Under onDeny: Drop, a denied datagram or echo request is lost without an error for its sender.
func TestDeniedDatagramsVanish(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	listener := udpSocket(t, server, 700)
	for _, redirected := range []bool{false, true} {
		spec := client.spec(policy.Enforce, egress())
		spec.Redirected = redirected
		if client.ns == nil {
			client.open(t)
		}
		if _, err := client.ns.Apply(Compile(spec)); err != nil {
			t.Fatal(err)
		}
		for network, a := range map[string]netip.Addr{"udp4": server.v4, "udp6": server.v6, "ip4:icmp": server.v4, "ip6:ipv6-icmp": server.v6} {
			to, message := netip.AddrPortFrom(a, 700).String(), []byte("denied")
			if strings.HasPrefix(network, "ip") {
				request, _ := ruleset.Family{V6: a.Is6()}.EchoTypes()
				to, message = a.String(), []byte{0: request, 7: 1}
			}
			err := netns.Enter(client.path, func() error {
				c, err := net.Dial(network, to)
				if err != nil {
					return err
				}
				defer c.Close()
				_, first := c.Write(message)
				_, logged := c.Write(message)
				return errors.Join(first, logged)
			})
			if err != nil {
				t.Errorf("redirected %v, %s: %v", redirected, network, err)
			}
		}
	}
	if receives(listener, "denied", false) {
		t.Error("a denied datagram arrived")
	}
	if got := kerneltest.In(t, node.path, "nft", "list", "counter", "netdev", GuardPrefix+client.ifc.Host, CounterRaw); !strings.Contains(got, "packets 0 ") {
		t.Errorf("denied packets reached the guard: %s", got)
	}
}

// Each datagram of a stream restarts the timeout of the request that it responds to.
func TestResponsesRenewRequests(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	viewer, camera := node.workload(t), node.workload(t)
	for i, mode := range []policy.Mode{policy.Learn, policy.Enforce} {
		viewer.apply(t, mode, both(egress(allBlocks()...), ingress()))
		camera.apply(t, mode, both(egress(), ingress(allBlocks()...)))
		for j, clientPort := range []uint16{1000 + uint16(i), 40000 + uint16(i)} {
			serverPort := uint16(5000 + 2*i + j)
			client, server := udpSocket(t, viewer, clientPort), udpSocket(t, camera, serverPort)
			if !delivered(client, server, netip.AddrPortFrom(camera.v4, serverPort), true) {
				t.Fatal("no request")
			}
			// expiries returns when the request's record expires in each table.
			expiries := func() map[*Table]time.Time {
				out := map[*Table]time.Time{}
				for w, name := range map[*testWorkload]string{viewer: "clients4", camera: "served4"} {
					for _, table := range slices.DeleteFunc(slices.Clone(w.ns.have.Tables), func(t *Table) bool { return t.Set(name) == nil }) {
						now := time.Now()
						err := w.ns.socket(table.Place).EachExpiring(table, table.Set(name), func(key []byte, left time.Duration) {
							if ruleset.ReadAccess(table.Set(name), Element{Key: string(key)}).Port == serverPort {
								out[table] = now.Add(left)
							}
						})
						if err != nil {
							t.Fatal(err)
						}
					}
				}
				return out
			}
			requested := time.Now()
			wait.Until(t, "every record outlasts the request", func() (any, bool) {
				if !delivered(server, client, netip.AddrPortFrom(viewer.v4, clientPort), true) {
					t.Fatal("no response")
				}
				ends := slices.Collect(maps.Values(expiries()))
				return ends, len(ends) == 2+i && slices.MinFunc(ends, time.Time.Compare).After(requested.Add(UDPTimeout*time.Second+50*time.Millisecond))
			})
		}
	}
}

// An interface without an Ethernet address is filtered in its namespace.
func TestInterfaceWithoutMAC(t *testing.T) {
	t.Parallel()
	node := newTestNode(t)
	w, allowed, denied := node.workload(t), node.workload(t), node.workload(t)
	allowed.serve(t, 80, 53)
	denied.serve(t, 80, 53)
	w.ifc.MAC = nil
	w.apply(t, policy.Enforce, egress(allows(allowed)...))
	wantTraffic(t, "allowed", w, allowed, true)
	wantTraffic(t, "denied", w, denied, false)
	if n, warnings := len(w.ns.have.Tables), strings.Join(w.ns.Warnings(), "\n"); n != 1 || !strings.Contains(warnings, "no guard") {
		t.Errorf("%d tables, warnings %q", n, warnings)
	}
}
