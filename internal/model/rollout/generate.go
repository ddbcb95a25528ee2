package rollout

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// proposalKey identifies a request for a proposal.
type proposalKey struct{ namespace, service string }

// propose returns a proposal with the answers that are known so far. Each request surveys all nodes, so the result is
// kept until another answer is given.
func (r *Run) propose(ctx context.Context, key proposalKey) (api.Proposal, error) {
	if r.Opts.All { // one survey serves all namespaces
		key.namespace = ""
	}
	if p, known := r.proposals[key]; known {
		return p, nil
	}
	request := api.ProposalRequest{Namespace: key.namespace, Service: key.service, Format: "native"}
	request.Answers = r.allAnswers().WithoutActiveRules()
	p, err := r.Advisor.Propose(ctx, request)
	if api.HasCode(err, api.NotFound) {
		return p, fmt.Errorf("the daemon does not give the reasons for generated rules (%w); "+
			"upgrade it to the version of this program", err)
	}
	if err != nil {
		return p, err
	}
	r.proposals[key] = p
	return p, nil
}

// allAnswers returns the answers of this run, and those in the files of the output directory.
func (r *Run) allAnswers() proposal.Answers {
	all := proposal.Answers{}
	maps.Copy(all, r.Written)
	maps.Copy(all, r.Opts.Answers)
	return all
}

// questionsOf returns the generator's questions about a service, answered or not.
func (r *Run) questionsOf(ctx context.Context, service string) (questions []api.Question, _ error) {
	namespace, _ := Split(service)
	p, err := r.propose(ctx, proposalKey{namespace: namespace})
	for i := range p.Questions {
		if p.Questions[i].Service == service {
			questions = append(questions, p.Questions[i])
		}
	}
	return questions, err
}

// generate returns the generated policy of a service, if it gets one, and its companions. It first uses the proposal for
// the whole namespace, which is cached for all its services. If that proposal merges the service's policy with those of
// others, it requests one for this service alone.
func (r *Run) generate(ctx context.Context, service string) ([]Document, error) {
	namespace, _ := Split(service)
	for _, key := range []proposalKey{{namespace: namespace}, {service: service}} {
		p, err := r.propose(ctx, key)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(p.Policies, func(p api.ProposedPolicy) bool { return slices.Contains(p.Services, service) })
		if i < 0 {
			break
		}
		if own := p.Policies[i]; len(own.Services) == 1 {
			return append([]Document{proposed(own)}, r.companions(p, service)...), nil
		}
	}
	return nil, nil
}

func proposed(p api.ProposedPolicy) Document {
	return Document{Key: policy.Key(p.PolicyName), Text: p.YAML, Rules: p.Rules}
}

// companions returns the policies that follow the first of a service in a proposal and are not active yet, such as the
// one for the Jobs of a database.
func (r *Run) companions(proposal api.Proposal, service string) (out []Document) {
	first := true
	for _, p := range proposal.Policies {
		if !slices.Contains(p.Services, service) {
			continue
		}
		isActive := func(a ActivePolicy) bool { return a.Key() == policy.Key(p.PolicyName) && !a.Shadow() }
		if !first && !slices.ContainsFunc(r.Facts.Policies, isActive) {
			out = append(out, proposed(p))
		}
		first = false
	}
	return out
}

// reasonsFor returns the proposed rules of a generated policy for the directions and ports of some of its permissions.
// Only single, numbered ports are compared.
func (d Document) reasonsFor(added []reasons.Permission) (out []api.ProposedRule) {
	for _, rule := range d.Rules {
		isAdded := func(port string) bool {
			return slices.ContainsFunc(added, func(x reasons.Permission) bool {
				_, ports := x.Text()
				isSingle := x.Port != nil && x.Port.Port != nil && x.Port.Port.StrVal == "" && x.Port.EndPort == nil
				return x.Direction.String() == rule.Direction && (!isSingle || port == "" || slices.Contains(ports, port))
			})
		}
		onAllPorts := len(rule.Ports) == 0 && isAdded("")
		rule.Ports = slices.DeleteFunc(slices.Clone(rule.Ports), func(port string) bool { return !isAdded(port) })
		if rule.Peer != "" && (onAllPorts || len(rule.Ports) > 0) {
			out = append(out, rule)
		}
	}
	return out
}
