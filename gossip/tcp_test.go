package gossip

import (
	"testing"
	"time"
)

func TestUDPBlocked(t *testing.T) {
	for name, row := range map[string]struct {
		answered, heard time.Duration // ago
		want            bool
	}{
		"healthy":          {time.Second, time.Second, false},
		"only TCP passes":  {time.Minute, time.Second, true},
		"the peer is down": {10 * time.Second, 9 * time.Second, false},
	} {
		answered := time.Now().Add(-row.answered)
		g := &Cluster{config: Config{Node: "a", Now: time.Now}, nodes: map[string]*known{"b": {status: Alive, heard: time.Now().Add(-row.heard)}}}
		if g.probes.answered.Store(&answered); g.UDPBlocked() != row.want {
			t.Errorf("%s: got %t", name, !row.want)
		}
	}
}
