package gossip

import (
	"crypto/ed25519"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// A node that is announced at a second address raises an alarm only if it also answers at the first.
func TestSecondAddress(t *testing.T) {
	for name, isCopy := range map[string]bool{"copied": true, "moved": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			alarms := make(chan Alarm, 16)
			start := func(name string, seeds ...string) *Cluster {
				g, err := Join(t.Context(), Config{
					Node: name, Key: ed25519.NewKeyFromSeed(secret(name[0])), Seeds: seeds, Alarm: func(a Alarm) { alarms <- a },
					Bind: netip.MustParseAddrPort("127.0.0.1:0"), Log: slog.New(slog.DiscardHandler),
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = g.Close() })
				return g
			}
			a := start("a")
			addressOfB := func() string {
				if b := a.member("b"); b != nil {
					return b.Address()
				}
				return ""
			}
			first := start("b", a.address())
			wait.Equal(t, "the first address", first.address(), addressOfB)

			if isCopy {
				start("b", a.address())
				wait.Until(t, "an alarm", func() (any, bool) { return nil, len(alarms) > 0 })
				if got := <-alarms; got.Kind != AlarmNameClash || addressOfB() != first.address() {
					t.Errorf("got %+v and the address %s; want a name clash, and the first address", got, addressOfB())
				}
				return
			}
			_ = first.Close()
			wait.Equal(t, "the second address", start("b", a.address()).address(), addressOfB)
			if len(alarms) > 0 {
				t.Errorf("got the alarm %+v, want none", <-alarms)
			}
		})
	}
}
