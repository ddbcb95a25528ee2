package rollout

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func TestProjectKeptOpenContinuesWithAllProjects(t *testing.T) {
	const text = "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: dns, namespace: default}, spec: {podSelector: {}, egress: [{}]}}"
	r := NewRun(Options{Namespace: "shop", Scope: command.Protect().In("shop"), Close: true, Selects: func(string) bool { return true }}, nil)
	r.Facts = &Facts{Modes: []api.ServiceMode{{Service: "default/shop-db", Project: "shop"}}}
	r.Facts.add(api.Policy{Kind: "Policy", Namespace: "default", Name: "dns", Selects: []string{"default/shop-db"}}, ParseOne(text))
	name := api.PolicyName{Kind: "Policy", Namespace: "default", Name: "dns"}
	r.exposure.Policies = []api.PolicyExcess{{PolicyName: name, Parts: []api.ExcessPart{{Wide: true}}}}
	r.Report = &Report{Services: []*Service{{Name: "default/shop-db", Stage: Enforced}}}

	if r.Conclude(); r.Report.Done || r.Report.Next != "bulkhead protect -A" {
		t.Errorf("got done %t and next %q, want the command for all projects", r.Report.Done, r.Report.Next)
	}
}
