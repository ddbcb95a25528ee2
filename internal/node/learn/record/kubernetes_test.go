package record_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

func TestChangesOfObjectsOutlastARestart(t *testing.T) {
	dir, server := t.TempDir(), &livetest.Server{}
	kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
	n, stop := nodetest.Follow(t, dir, kubeconfig)
	n.Kubernetes.CatchUp(t.Context())

	// Only a watch event that follows the write soon has its author, so a slow machine may need several edits.
	port := 0
	wait.For(t, "a change with its field manager", func() error {
		if h := n.Kubernetes.ObjectHistory(t.Context()); len(h.Changes) > 0 && h.Changes[0].Who == "argocd" {
			return nil
		}
		port++
		server.Apply(t, fmt.Sprintf(`apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  namespace: shop
  managedFields: [{manager: helm, time: "2020-01-01T00:00:00Z"}, {manager: argocd, time: %q}]
spec: {podSelector: {}, ingress: [{ports: [{port: %d}]}]}
`, time.Now().Format(time.RFC3339), port))
		return fmt.Errorf("not after %d edits", port)
	})
	want := n.Kubernetes.ObjectHistory(t.Context()).Changes[0]
	stop()
	n.History.Stop()

	n, _ = nodetest.Follow(t, dir, kubeconfig)
	h, err := n.Query.ObjectHistory(t.Context())
	for _, c := range h.Earlier {
		if c.Number == want.Number && c.Who == "argocd" && c.Policies[0].Name == "db" && len(h.Changes) == 0 {
			return
		}
	}
	t.Errorf("history %+v, %v; want %+v among the earlier changes, and none to roll back", h, err, want)
}

func policyWithPort(port int) string {
	return fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, "+
		"spec: {podSelector: {}, ingress: [{ports: [{port: %d}]}]}}", port)
}

// awaitChange makes an edit, and waits until a node has a new change.
func awaitChange(t *testing.T, n *node.Node, edit func()) api.ObjectChange {
	t.Helper()
	h := n.Kubernetes.ObjectHistory(t.Context())
	since, count := h.Since, len(h.Changes)
	edit()
	wait.For(t, "the change", func() error {
		if h = n.Kubernetes.ObjectHistory(t.Context()); h.Since == since && len(h.Changes) == count {
			return fmt.Errorf("got %+v", h)
		}
		return nil
	})
	if len(h.Changes) == 0 { // the edit was part of the first list
		return api.ObjectChange{Number: h.Since}
	}
	return h.Changes[0]
}

func listedNumbers(t *testing.T, n *node.Node) (numbers []uint64) {
	t.Helper()
	h, err := n.Query.ObjectHistory(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range slices.Concat(h.Changes, h.Earlier) {
		numbers = append(numbers, c.Number)
	}
	return numbers
}

func TestNumbersAscendAcrossARestart(t *testing.T) {
	for _, tt := range []struct {
		name             string
		recorded, listed bool
	}{
		{"recorded, as by an earlier release", true, false},
		{"listed without a history", false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir, server := t.TempDir(), &livetest.Server{}
			kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
			configure := func(c *config.Config) {
				if !tt.recorded {
					c.History.Days = 0
				}
			}
			n, stop := nodetest.Follow(t, dir, kubeconfig, configure)
			n.Kubernetes.CatchUp(t.Context())
			var want []uint64 // newest first
			for port := range 20 {
				want = slices.Insert(want, 0, awaitChange(t, n, func() { server.Apply(t, policyWithPort(1+port)) }).Number)
			}
			if tt.listed {
				listedNumbers(t, n)
			}
			stop()
			n.History.Stop()

			server.Apply(t, policyWithPort(80))
			n, _ = nodetest.Follow(t, dir, kubeconfig, configure)
			n.Kubernetes.CatchUp(t.Context())
			late := n.Kubernetes.ObjectHistory(t.Context()).Since
			next := awaitChange(t, n, func() { server.Apply(t, policyWithPort(81)) }).Number
			if late <= want[0] || next <= late {
				t.Fatalf("the change %d is followed by %d during the restart, and by %d after it", want[0], late, next)
			}
			if got, want := listedNumbers(t, n), slices.Insert(want, 0, next, late); tt.recorded && !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

func TestDeletionBeforeACrashIsListedOnce(t *testing.T) {
	dir, server := t.TempDir(), &livetest.Server{}
	server.Apply(t, policyWithPort(80))
	kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
	run := func(do func(*node.Node)) {
		n, stop := nodetest.Follow(t, dir, kubeconfig)
		n.Kubernetes.CatchUp(t.Context())
		do(n)
		stop()
		n.History.Stop()
	}
	deletion := func() { server.Delete(t, policyWithPort(80)) }

	run(func(*node.Node) {})
	cache, err := os.ReadFile(filepath.Join(dir, store.FileName))
	if err != nil {
		t.Fatal(err)
	}
	var want []uint64
	run(func(n *node.Node) {
		awaitChange(t, n, deletion)
		want = listedNumbers(t, n)
	})

	// A crash loses the last second of the cache.
	if err := os.WriteFile(filepath.Join(dir, store.FileName), cache, 0o600); err != nil {
		t.Fatal(err)
	}
	run(func(n *node.Node) {
		if got := listedNumbers(t, n); !slices.Equal(got, want) {
			t.Errorf("got the changes %v, want %v", got, want)
		}
		awaitChange(t, n, func() { server.Apply(t, policyWithPort(80)) })
		awaitChange(t, n, deletion)
		if got := listedNumbers(t, n); len(got) != len(want)+2 {
			t.Errorf("got the changes %v, want a creation and a deletion after %v", got, want)
		}
	})
}

func TestNumbersReturnFromAFalseFuture(t *testing.T) {
	for _, stored := range []uint64{uint64(time.Now().AddDate(10, 0, 0).Unix()), math.MaxUint64} {
		dir, server := t.TempDir(), &livetest.Server{}
		kubeconfig := livetest.Kubeconfig(t, server.Start(t, nil))
		earlier := nodetest.Open(t, dir, time.Now)
		if err := store.PutValue(earlier.Store, store.ListedChange, stored); err != nil {
			t.Fatal(err)
		}
		earlier.Store.Close()

		n, _ := nodetest.Follow(t, dir, kubeconfig)
		n.Kubernetes.CatchUp(t.Context())
		awaitChange(t, n, func() { server.Apply(t, policyWithPort(80)) })
		got := listedNumbers(t, n)
		if len(got) != 1 || time.Until(time.Unix(int64(got[0]), 0)).Abs() > time.Minute {
			t.Errorf("after %d: got the changes %v, want one with the current time", stored, got)
		}
	}
}
