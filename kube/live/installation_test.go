package live

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// wantWrites runs f until the server has received the expected number of writes, and compares them.
func wantWrites(t *testing.T, server *livetest.Server, f func(context.Context), want ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	defer running.Wait()
	defer cancel()
	wait.Until(t, "the writes", func() (any, bool) {
		got := server.Written()
		return got, len(got) >= len(want)
	})
	if diff := cmp.Diff(want, server.Written()); diff != "" {
		t.Errorf("writes (-want +got):\n%s", diff)
	}
}

func TestRemoveTaint(t *testing.T) {
	server := &livetest.Server{}
	server.Apply(t, "kind: Node\nmetadata: {name: node1}\nspec: {taints: [{key: ours, effect: NoSchedule}, {key: gpu, effect: NoSchedule}, {key: ours, effect: NoExecute}]}")
	s, _ := follow(t, server)
	if err := s.RemoveTaint(t.Context(), "node1", "ours", func() bool { return false }); err != nil || len(server.Written()) > 0 {
		t.Fatalf("on a node that is not ready: %v, %v", server.Written(), err)
	}
	wantWrites(t, server, func(ctx context.Context) { _ = s.RemoveTaint(ctx, "node1", "ours", func() bool { return true }) },
		`PATCH /api/v1/nodes/node1 {"metadata":{"resourceVersion":"1"},"spec":{"taints":[{"effect":"NoSchedule","key":"gpu"}]}}`)
}

// The Secret is empty, gets the key of another node, and is emptied again.
func TestFillSecret(t *testing.T) {
	const empty = "kind: Secret\nmetadata: {name: gossip, namespace: shop}\n"
	server := &livetest.Server{}
	server.Apply(t, empty+"---\n"+empty+"data: {key: b3RoZXI=}\n---\n"+empty)
	r, err := NewRemoval(Config{Kubeconfig: livetest.Kubeconfig(t, server.Start(t, nil))}, "shop", "bulkhead", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	wantWrites(t, server, func(ctx context.Context) { r.FillSecret(ctx, "gossip", "key", []byte("mine")) },
		`PATCH /api/v1/namespaces/shop/secrets/gossip {"data":{"key":"bWluZQ=="},"metadata":{"resourceVersion":"1"}}`,
		`PATCH /api/v1/namespaces/shop/secrets/gossip {"data":{"key":"b3RoZXI="},"metadata":{"resourceVersion":"3"}}`)
}
