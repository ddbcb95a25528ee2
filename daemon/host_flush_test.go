package daemon

import (
	"path/filepath"
	"testing"
)

// withHolder restarts the daemon with a holder, and returns the holder's socket.
func (l *blocklistLab) withHolder() string {
	path := l.n.holder()
	l.d.stop()
	l.d = l.n.start("holder: " + path)
	return path
}

func (l *blocklistLab) nodeTables() string {
	return l.run(l.n.name, "nft list tables | grep bulkhead | sort")
}

// TestHostFlushWithoutDaemon verifies that the holder protects every table on the node, and that the next daemon and
// "bulkheadd release" can still change them.
func TestHostFlushWithoutDaemon(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "1")
	holder := l.withHolder()
	l.d.apply("enforce", withBad, denyEgress)

	for range 2 { // the second daemon has inherited the socket
		l.d.kill()
		want := l.nodeTables()
		l.run(l.n.name, "nft flush ruleset")
		if got := l.nodeTables(); got != want {
			t.Errorf("tables after the flush:\n%swant:\n%s", got, want)
		}
		l.n.must(l.web.isDenied(l.bad.v4, 80))
		l.n.must(l.web.reaches(l.good.v4, 80))
		l.d = l.n.start("holder: " + holder)
	}

	l.d.apply("", largeGroup(300, "203.0.113.8/30"))
	l.n.must(l.web.reaches(l.bad.v4, 80))
	l.n.must(l.web.isDenied(l.good.v4, 80))

	l.d.stop()
	l.n.must(l.n.spawn(filepath.Join(l.n.dir, "bulkheadd.yaml"), "release").ended())
	if tables, held := l.nodeTables(), l.n.held(holder); tables != "" || held != 0 {
		t.Errorf("after the release: got tables %q and %d held sockets, want none", tables, held)
	}
}
