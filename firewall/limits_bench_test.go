package firewall

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// BenchmarkLimits measures the CPU time of the first datagram of a flow, with the sets that traffic fills at 1 % of their
// limits and with full ones. Each flow adds elements, so run it with -benchtime 2000x.
func BenchmarkLimits(b *testing.B) {
	for _, allowed := range []bool{true, false} {
		for _, percent := range []int{1, 100} {
			b.Run(fmt.Sprintf("allowed=%t/%d%%", allowed, percent), func(b *testing.B) {
				node := newTestNode(b)
				client, server := node.workload(b), node.workload(b)
				var peers []policy.Entry
				if allowed {
					peers = append(peers, testEntry("10.77.0.0/24", 0, 0, 0))
				}
				for _, w := range []*testWorkload{client, server} {
					w.apply(b, policy.Enforce, both(egress(peers...), ingress(peers...)))
					fillSets(b, w.ns, percent)
				}

				var c *net.UDPConn
				if err := netns.Enter(client.path, func() (err error) { c, err = net.ListenUDP("udp4", nil); return err }); err != nil {
					b.Fatal(err)
				}
				defer c.Close()
				runtime.GC()
				began := kerneltest.ProcessTime(b)
				for i := 0; b.Loop(); i++ {
					_, _ = c.WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(server.v4, uint16(1+i%30000)))
				}
				b.ReportMetric(float64(kerneltest.ProcessTime(b)-began)/float64(b.N), "ns/op")
			})
		}
	}
}

// fillSets adds elements for unrelated IPv4 peers to every set that the rules fill.
func fillSets(b *testing.B, ns *Namespace, percent int) {
	for _, t := range ns.have.Tables {
		for _, s := range t.Sets {
			if !s.Dynamic || s.Key[0] != nft.IPv4Addr {
				continue
			}
			fill := Change{Op: AddElements, Table: t, Name: s.Name, Set: s, Timeout: time.Hour}
			key := make([]byte, len(s.Key)*nft.IPv4Addr.Padded())
			for i := range int(s.Size) * percent / 100 {
				binary.BigEndian.PutUint32(key, 198<<24|18<<16|uint32(i))
				fill.Elements = append(fill.Elements, Element{Key: string(key)})
			}
			for elements := range slices.Chunk(fill.Elements, 4096) {
				fill.Elements = elements
				if err := ns.commit([]Change{fill}); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
}
