package attack

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// TestNotStopped demonstrates an exception in docs/concepts/security.md: the packet socket of an accomplice receives
// the frame. No IP stack accepts it.
func TestNotStopped(t *testing.T) {
	w := enter(t, false)
	w.be(t, up)
	for _, c := range []struct {
		trick  trick
		hears  func(w *arena) *host
		frames func(a *attempt) [][]byte
	}{
		{trick{name: "allowed_packet_to_mac_of_accomplice"}, func(w *arena) *host { return w.victim }, func(a *attempt) [][]byte {
			f := a.udp(false, a.outsider, 5353, a.token)
			copy(f, a.victim.mac)
			return [][]byte{f}
		}},
		{trick{name: "denied_by_ingress_alone", outsider: true, alert: alert.DeniedBy}, func(w *arena) *host { return w.victim }, func(a *attempt) [][]byte {
			// To a port of its own, because a denial that an earlier daemon reported a minute ago is not reported
			// again.
			return [][]byte{a.packetFrom(a.outsider, false, a.victim, protoUDP, udpHead(a.outsider.v4, a.victim.v4, 40000, deniedPort+1, a.token))}
		}},
	} {
		t.Run(c.trick.name, func(t *testing.T) {
			a := newAttempt(t, w, c.trick, up)
			at, taken := c.hears(w), int64(0)
			sockets := map[*capture]*watcher{}
			for _, e := range w.sockets {
				sockets[e] = e.watch(holds(a.token))
				defer e.unwatch(sockets[e])
			}
			a.listen()
			defer a.stopListening()
			must(t, a.frames(byPacket, c.frames(a)...))
			must(t, a.fence())
			for w, e := range a.watchers {
				if received := w.count.Load() > 0; received != (e.host == at) && e.host != a.node { // the node sees all of its bridge
					t.Errorf("%s hears it: %v; docs/concepts/security.md says otherwise", e.host.name, received)
				}
			}
			for _, s := range sockets {
				taken += s.count.Load()
			}
			if taken != 0 {
				t.Errorf("%d of them were handed to sockets", taken)
			}
			a.mustBeReported()
		})
	}
}
