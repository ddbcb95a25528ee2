package main

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestDefaultRemovesTheModeOfAFormerName(t *testing.T) {
	t.Parallel()
	const container = "runner-t1zq8abc-project-42-concurrent-0-a1f2e3d4c5b6a798-build"
	job := identity.Service{Namespace: "default", Name: "gitlab-project-42-build"}
	h := newLiveHost(t, false)
	h.must("mode default/runner-project-42-concurrent-0-build alert --yes")
	h.node.Index.Upsert(identity.Workload{
		ID: container, Namespace: job.Namespace, Name: container, Local: true, Source: identity.SourceCNI,
		Labels: identity.Labels{"com.gitlab.gitlab-runner.job.id": "7", identity.ContainerLabel: job.Name},
		Addrs:  []netip.Addr{netip.MustParseAddr("10.88.7.2")},
	})
	if got := h.node.Desired.Snapshot().Modes.Of(job); got != policy.AlertMode {
		t.Fatalf("got the mode %s, want that of the former name", got)
	}

	h.must("mode " + job.String() + " default --yes")
	if got := h.node.Desired.Snapshot().Modes.Of(job); got != policy.Learn {
		t.Errorf("got the mode %s, want the default", got)
	}
}
