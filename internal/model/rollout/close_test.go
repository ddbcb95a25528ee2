package rollout

import (
	"context"
	"fmt"
	"strings"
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

	next, _ := r.Conclude()
	if r.Report.Done || next.String() != "bulkhead protect -A" {
		t.Errorf("got done %t and next %q, want the command for all projects", r.Report.Done, next)
	}
}

func TestClosingAllSkipsStoppedProject(t *testing.T) {
	r := NewRun(Options{All: true, Close: true, Selects: func(string) bool { return true }}, nil)
	r.Facts = &Facts{Modes: []api.ServiceMode{{Service: "default/shop-db", Project: "shop"}}}
	r.Report = &Report{Services: []*Service{{Name: "default/shop-db", Stage: Enforced}}}

	plan, err := r.PlanClosing(t.Context())
	if err != nil || len(plan.Steps) != 0 || !strings.Contains(fmt.Sprint(plan), "shop was not closed") {
		t.Errorf("got %+v and the error %v, want only a note", plan, err)
	}
}

// fixedPatch is an Advisor with one answer to every intent.
type fixedPatch struct {
	Advisor
	patch api.Patch
	err   error
}

func (a fixedPatch) Patch(context.Context, api.PatchRequest, string) (api.Patch, error) {
	return a.patch, a.err
}

func TestUnusedCallIsKeptOrNamed(t *testing.T) {
	edits := []api.PolicyText{{}}
	tests := []struct {
		name                string
		advisor             fixedPatch
		kept, named, failed bool
	}{
		{name: "rule for an open end", advisor: fixedPatch{patch: api.Patch{Edits: edits}}, kept: true},
		{name: "rule that opens the call", advisor: fixedPatch{patch: api.Patch{Edits: edits, Effect: api.Effect{Changes: []api.PermissionChange{{}}}}}, named: true},
		{name: "obstacle", advisor: fixedPatch{patch: api.Patch{Edits: edits, Obstacles: []string{"a chart owns the policy"}}}, named: true},
		{name: "older daemon", advisor: fixedPatch{err: api.Errorf(api.BadRequest, "unknown field")}, named: true},
		{name: "service is gone", advisor: fixedPatch{err: api.Errorf(api.NotFound, "no such service")}, named: true},
		{name: "no answer", advisor: fixedPatch{err: context.DeadlineExceeded}, failed: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			unused := api.HeldEdge{Edge: api.Edge{Client: "shop/db", Server: "shop/web", Protocol: "TCP", Port: 8080}, State: StateAccepted}
			r := NewRun(Options{Namespace: "shop", Close: true}, tt.advisor)
			r.Facts = &Facts{Review: api.Review{Held: []api.HeldEdge{unused}}}
			r.Report = &Report{Services: []*Service{{Name: "shop/db", Stage: Enforced}}}

			docs, risks, err := r.keepUnusedCalls(t.Context())
			named := len(risks) == 1 && strings.Contains(risks[0], "shop/db → shop/web")
			if (len(docs) > 0) != tt.kept || named != tt.named || (err != nil) != tt.failed {
				t.Errorf("got %d documents, risks %q and error %v; want kept %t, named %t and failed %t",
					len(docs), risks, err, tt.kept, tt.named, tt.failed)
			}
		})
	}
}
