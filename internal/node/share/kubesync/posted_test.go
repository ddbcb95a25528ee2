package kubesync

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestEventsAreNotRepeatedAfterRestart(t *testing.T) {
	log, server, db := slog.New(slog.DiscardHandler), &livetest.Server{}, &store.Store{}
	source, err := live.New(live.Config{Kubeconfig: livetest.Kubeconfig(t, server.Start(t, nil))}, nil, log)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Recover(db, t.TempDir(), time.Now(), log); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, message := range []string{"a typo", "a typo", "another typo", "a typo"} { // one daemon each
		k := &API{source: source}
		k.posted.load(db)
		if err := k.warnOnce(live.Reference{Kind: live.Policies, Namespace: "shop", Name: "web"}, "Test", message); err != nil {
			t.Fatal(err)
		}
		k.posted.save(db)
	}
	if got := server.Written(); len(got) != 2 {
		t.Errorf("want two Events, got %q", got)
	}
}
