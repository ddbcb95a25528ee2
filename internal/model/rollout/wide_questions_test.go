package rollout

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// stranding is an Advisor for which each rework strands one call.
type stranding struct {
	Advisor
	call api.StrandedCall
}

func (stranding) Propose(context.Context, api.ProposalRequest) (api.Proposal, error) {
	return api.Proposal{}, nil
}

func (a stranding) Patch(_ context.Context, r api.PatchRequest, _ string) (api.Patch, error) {
	return api.Patch{Reworked: slices.Repeat([]api.Reworked{{Stranded: []api.StrandedCall{a.call}}}, len(r.Reworks))}, nil
}

func TestQuestionNamesCallsThatNetworkPoliciesCannotExpress(t *testing.T) {
	call := api.Connection{Client: "shop/web", Server: "api.pay.example", Protocol: "TCP", Port: 443}
	for name, c := range map[string]struct {
		kubernetes    bool
		kind, service string
		want          bool
	}{
		"a NetworkPolicy": {true, policy.KindNetworkPolicy, "shop/web", true},
		"another service": {true, policy.KindNetworkPolicy, "shop/db", false},
		"a Policy":        {true, policy.KindPolicy, "shop/web", false},
		"a host":          {false, policy.KindNetworkPolicy, "shop/web", false},
	} {
		advisor := stranding{call: api.StrandedCall{Connection: call, Service: "shop/web", Rule: api.RuleNone}}
		r := NewRun(Options{Kubernetes: c.kubernetes, Out: "policies"}, advisor)
		wide := api.PolicyName{Kind: c.kind, Namespace: "shop", Name: "wide"}
		r.Facts, r.Report = &Facts{Policies: make([]ActivePolicy, 1), byKey: map[policy.Key]int{policy.Key(wide): 0}}, NewReport()
		w := &excessQuestion{services: []string{c.service}, policies: []api.PolicyExcess{{PolicyName: wide}}}

		stranded, err := r.strandedBy(t.Context(), []*excessQuestion{w})
		if err != nil {
			t.Fatal(err)
		}
		q := r.describeWide(t.Context(), w, nil, stranded)
		named := strings.Contains(strings.Join(q.Risks, "\n"), "shop/web → api.pay.example TCP/443")
		if named != c.want || (len(q.Stranded) > 0) != c.want {
			t.Errorf("%s: got %+v, want the call in it: %t", name, q, c.want)
		}
	}
}
