package flow

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Propose converts suggestions to the form in which the API carries them. The result is deterministic.
func Propose(list []Suggestion) (api.Proposal, error) {
	out := api.Proposal{Policies: []api.ProposedPolicy{}}
	var documents []string
	for _, s := range list {
		out.Questions = append(out.Questions, s.Questions...)
		if s.Policy == nil {
			var comment strings.Builder
			for _, n := range s.Notes {
				comment.WriteString("# " + clean(n) + "\n")
			}
			documents = append(documents, comment.String())
			out.Summary = append(out.Summary, s.Notes...)
			continue
		}
		text, err := policy.MarshalShort(*s.Policy)
		if err != nil {
			return api.Proposal{}, fmt.Errorf("write policy %s: %w", s.Service, err)
		}
		p := api.ProposedPolicy{
			PolicyName: api.PolicyName(s.Policy.Key()),
			Services:   []string{s.Service.String()},
			Rules:      append([]api.ProposedRule{}, s.Rules...),
			YAML:       strings.TrimPrefix(string(text), "---\n"),
		}
		for _, svc := range s.joined {
			p.Services = append(p.Services, svc.String())
		}
		documents = append(documents, p.YAML)
		out.Policies = append(out.Policies, p)
	}
	out.YAML = strings.Join(documents, "---\n")
	return out, nil
}
