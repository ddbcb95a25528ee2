package state

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	formerJob  = "runner-project-42-concurrent-0-build"
	presentJob = "gitlab-project-42-build"
)

// startJob starts a container of GitLab's runner on a node that has stored no name for it.
func startJob(ix *identity.Index, slot byte) identity.Peer {
	name := fmt.Sprintf("runner-t1zq8abc-project-42-concurrent-%d-a1f2e3d4c5b6a798-build", slot)
	addr := netip.AddrFrom4([4]byte{10, 0, 0, 2 + slot})
	labels := identity.Labels{"com.gitlab.gitlab-runner.job.id": "7", identity.ContainerLabel: presentJob}
	ix.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Labels: labels, Addrs: []netip.Addr{addr}, Source: identity.SourceCNI})
	return ix.View().Peer(addr)
}

func TestModeUnderAnotherName(t *testing.T) {
	former := identity.Service{Namespace: "shop", Name: formerJob}
	for name, set := range map[string]func(*Modes) *Modes{
		"command": func(m *Modes) *Modes { return m.With([]identity.Service{former}, policy.Enforce) },
		"annotation": func(m *Modes) *Modes {
			return m.WithLabels("shop", map[string]policy.Mode{formerJob: policy.Enforce})
		},
		"policy": func(m *Modes) *Modes {
			p := policy.Policy{Kind: policy.KindPolicy, Namespace: "shop", Name: "job"}
			p.Annotations = map[string]string{policy.WorkloadModeAnnotation: "enforce"}
			p.Spec.PodSelector.MatchLabels = map[string]string{identity.ContainerLabel: formerJob}
			set, err := policy.NewSet(p)
			if err != nil {
				t.Fatal(err)
			}
			return m.UnderSet(set)
		},
	} {
		ix := identity.NewIndex("n1")
		m := set(NewModes(Config{}, ix))
		job, otherSlot := startJob(ix, 0), startJob(ix, 1)
		service := job.Workload.Service

		if m.ModeOf(job) != policy.Enforce || m.Of(service) != policy.Enforce {
			t.Errorf("%s: got %s for the job and %s for its service, want enforce", name, m.ModeOf(job), m.Of(service))
		}
		if got := m.ModeOf(otherSlot); got != policy.Learn {
			t.Errorf("%s: got %s for a job that never had the name, want learn", name, got)
		}
		if got := m.With([]identity.Service{service}, policy.AlertMode).ModeOf(job); got != policy.AlertMode {
			t.Errorf("%s: got %s after a command for the present name, want alert", name, got)
		}
	}
}
