package identity_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The API server first reports a pod that no node has accepted, which has no start.
func TestFirstOfAPendingPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ix, created := identity.NewIndex("worker"), time.Now()
		pod := identity.Workload{
			ID: "web-1", Namespace: "shop", Name: "web-1", Source: identity.SourceKube,
			Labels: identity.Labels{"app": "web"}, Service: identity.Service{Namespace: "shop", Name: "web"},
		}
		for range 2 {
			ix.Upsert(pod)
			if got := ix.View().Remembered(pod.Service).First(); !got.Equal(created) {
				t.Errorf("got %v, want %v", got, created)
			}
			time.Sleep(time.Minute)
			pod.Since, pod.Labels = time.Now(), identity.Labels{"app": "web", "version": "2"}
		}
	})
}
