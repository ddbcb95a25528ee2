package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// reassign gives the address of a machine to a pod of another one.
func (p *pool) reassign(m *machine) {
	p.put(live.Pods, fmt.Sprintf(`{"metadata": {"name": "heir", "namespace": "shop"}, "spec": {"nodeName": %q},
		"status": {"phase": "Running", "podIP": %q}}`, p.stable[0].name, m.addr))
}

func TestNothingIsSentToFormerAddress(t *testing.T) {
	for name, remove := range map[string]func(*pool, *machine){
		"deleted after it failed": func(p *pool, m *machine) {
			p.fail(m)
			p.deleteNode(m)
		},
		"failed after it was deleted": func(p *pool, m *machine) {
			p.deleteNode(m)
			p.fail(m)
		},
		"a pod has its address before it is missed": func(p *pool, m *machine) {
			p.powerOff(m)
			p.deleteNode(m)
			p.reassign(m)
		},
		"a pod has its address, and a Node its name": func(p *pool, m *machine) {
			p.fail(m)
			p.deleteNode(m)
			p.reassign(m)
			next := p.next()
			next.name = m.name
			p.putNode(next, "", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				m := p.join(p.next())
				remove(p, m)
				time.Sleep(time.Millisecond) // fake time passes only after the daemons have handled the objects
				before := p.network.callsTo(m.addr)

				for i := range 120 {
					// Broadcasts go to dead members too.
					if _, err := p.stable[0].Cluster.State.Write(gossip.Endpoints, gossip.Entry{Key: "@test", Value: fmt.Append(nil, i)}); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				if calls := p.network.callsTo(m.addr) - before; calls > 0 {
					t.Errorf("got %d calls to its address, want none", calls)
				}
				p.await("it is not a member", 0, func(o *machine) bool { return o.presence(m) != fanout.NodePresent })

				p.deletePod(m)
				p.deleteNode(m)
				p.delete(live.Pods, "shop", "heir")
				next := p.next()
				next.name, next.addr = m.name, m.addr
				p.join(next)
			})
		})
	}
}

func TestPodDoesNotCutOffActiveNode(t *testing.T) {
	simulate(t, func(p *pool) {
		m := p.join(p.next())
		p.reassign(m)
		before := p.network.callsTo(m.addr)
		time.Sleep(time.Minute)
		if p.network.callsTo(m.addr) == before {
			t.Error("got no calls to its address, want its probes")
		}
		p.await("it stays a member", 0, func(o *machine) bool { return o.presence(m) == fanout.NodePresent })
	})
}
