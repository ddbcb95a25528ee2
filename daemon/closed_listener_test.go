package daemon

import (
	"maps"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// TestClosedListenerReversesNoEdge verifies that a server which shuts down around its adoption does not become a client of
// its connection pool. A real client of a high port, whose socket looks alike, is still learned.
func TestClosedListenerReversesNoEdge(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before", "after"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			web, db, outside := n.pod("web-1"), n.pod("db-1"), n.pod("outside-1")
			for _, p := range []*pod{web, db} {
				n.must(cni.Journal{Dir: filepath.Join(n.dir, "pending")}.Add(cni.Pending{Time: time.Now(), Request: p.request("ADD")}))
			}
			listen := func(p *pod, port string) (l net.Listener) {
				n.must(in(p.ns, func() (err error) { l, err = net.Listen("tcp", p.v4.String()+":"+port); return err }))
				t.Cleanup(func() { l.Close() })
				return l
			}
			connect := func(p *pod, l net.Listener) {
				var client net.Conn
				n.must(in(p.ns, func() (err error) { client, err = net.Dial("tcp", l.Addr().String()); return err }))
				server, err := l.Accept()
				n.must(err)
				t.Cleanup(func() { client.Close(); server.Close() })
			}
			listener := listen(db, "5432")
			connect(web, listener)
			connect(web, listen(outside, "50051"))
			if when == "before" {
				listener.Close()
			} else {
				connect(outside, listener)
			}

			d := n.start()
			_, err := d.client.Learning(ctx) // lists the open connections
			n.must(err)
			listener.Close()
			_, err = d.client.Learning(ctx)
			n.must(err)

			ports := map[uint16]bool{}
			for _, e := range d.edges() {
				ports[e.Port] = true
			}
			if !maps.Equal(ports, map[uint16]bool{5432: true, 50051: true}) {
				t.Errorf("got the edges %q, want only ports 5432 and 50051", slices.Sorted(maps.Keys(d.edges())))
			}
		})
	}
}
