package daemon

import (
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestPolicyOfJob: a job that does not run now is known: its policy is no mistake, and its mode waits for its next run.
func TestPolicyOfJob(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	job := n.pod("job-1")
	d.add(job)
	d.cni(job.request("DEL"))
	file := api.File{Name: "job.yaml", Data: `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: job, namespace: shop}
spec:
  podSelector: {matchLabels: {app: job}}
  ingress: [{from: [{podSelector: {matchLabels: {app: job}}}]}]
`}
	p, err := d.client.Preview(ctx, api.ApplyRequest{Files: []api.File{file}, Mode: "alert"})
	n.must(err)
	if all := strings.Join(p.Warnings, "\n"); strings.Contains(all, "known workload") {
		t.Errorf("warnings %s", all)
	}
	if r := d.apply("alert", file); !slices.Contains(r.Modes, "shop/job: learn → alert") {
		t.Errorf("modes %q", r.Modes)
	}
	modes, err := d.client.Modes(ctx)
	n.must(err)
	policies, err := d.client.Policies(ctx)
	n.must(err)
	if len(policies) != 1 || !slices.Equal(policies[0].Selects, []string{"shop/job"}) {
		t.Errorf("policies %+v", policies)
	}
	for _, m := range modes {
		if m.Service == "shop/job" && !slices.Equal(m.Isolated, []string{"ingress"}) {
			t.Errorf("isolated %q", m.Isolated)
		}
		if len(m.Warnings) > 0 {
			t.Errorf("%s: %q", m.Service, m.Warnings)
		}
	}
}
