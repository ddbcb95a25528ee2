package permit

import (
	"fmt"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Evidence is what a rework must know about services.
type Evidence interface {
	// Workload returns any workload of a service, or a stand-in.
	Workload(service string) (*identity.Workload, error)
	// Outside returns the recorded connections between a service and ends that are not pods.
	Outside(identity.Service, policy.Direction) []policy.Connection
}

// Part is a generated permission of a service.
type Part struct {
	Service string
	reasons.Permission
	Denied string // for one that was withheld, the peer that it would have admitted
}

// Reworked is the result of [Writer.Rework].
type Reworked struct {
	Edits           []Edit
	Added, Withheld []Part
}

// rework is one call of [Writer.Rework].
type rework struct {
	*Writer
	Reworked
	evidence Evidence
	start    draft // what it denies must stay denied
}

// Rework removes, promotes and adds whole permissions. See [api.Rework].
func (w *Writer) Rework(intent *api.Rework, evidence Evidence) (_ Reworked, err error) {
	r := &rework{Writer: w, evidence: evidence, start: w.draft}
	r.Reworked.Edits, err = w.narrowing(func() (err error) {
		forEach(&err, intent.Remove, r.removeParts)
		forEach(&err, intent.Delete, r.delete)
		forEach(&err, intent.Promote, r.promote)
		forEach(&err, intent.Create, r.create)
		forEach(&err, intent.Add, r.add)
		forEach(&err, intent.Record, r.record)
		r.markEmptied()
		forEach(&err, intent.Tidy, r.tidy)
		return err
	})
	return r.Reworked, err
}

// forEach calls f for each item while there is no error.
func forEach[T any](err *error, items []T, f func(T) error) {
	for i := 0; i < len(items) && *err == nil; i++ {
		*err = f(items[i])
	}
}

func (r *rework) removeParts(x api.Removal) error {
	current := r.find(policy.Key(x.PolicyName))
	if current == nil {
		return fmt.Errorf("%s: %w", policy.Key(x.PolicyName), policytext.ErrNotFound)
	}
	if err := r.checkFolder(current); err != nil {
		return err
	}

	next := withComments(current)
	for _, d := range directions {
		policytext.SetRules(&next, d, policytext.Minus(next.Rules(d), policytext.Only(next.Rules(d), d, x.Permissions)))
	}
	reasons.Of(current).Annotate(&next)
	if x.Service == "" {
		return r.put(next)
	}

	service, err := r.evidence.Workload(x.Service)
	if err != nil || policytext.SameRules(current, &next) {
		return err
	}
	return r.revise(service, current, &next)
}

func (r *rework) delete(name api.PolicyName) error {
	if err := r.checkFolder(r.find(policy.Key(name))); err != nil {
		return err
	}
	r.draft = r.withVersion(&version{key: policy.Key(name)})
	return nil
}

// checkFolder returns an error if the edits go to files, and none of those has a policy, which may be nil.
func (r *rework) checkFolder(p *policy.Policy) error {
	if r.ForFolder && p != nil && !r.owns(p) {
		return fmt.Errorf("%s is not in the folder; change it where it is defined, or omit --out", p.Key())
	}
	return nil
}

// record stores an answer in the policies that have an earlier one to its question, or else in one of the service.
func (r *rework) record(a api.Answer) error {
	service, err := r.evidence.Workload(a.Service)
	if err != nil {
		return err
	}
	var holders []*policy.Policy
	for _, p := range r.result().Policies() {
		if choice := proposal.Recorded(p)[a.Question]; choice != "" && choice != a.Choice && !r.mayChange(p) {
			return fmt.Errorf("%s has the answer %s, and cannot be edited here; change it there", p.Key(), choice)
		} else if choice != "" {
			holders = append(holders, p)
		}
	}
	if a.Choice == proposal.Narrow { // which applies once, and replaces the choice to keep
		return r.setAnswer(holders, a.Question, "")
	}
	if len(holders) == 0 {
		holders = append(holders, r.holder(service, policy.Key(a.Policy)))
	}
	return r.setAnswer(holders, a.Question, a.Choice)
}

// holder returns the policy that records a first answer. A native one is preferred, because a NetworkPolicy often belongs
// to a chart.
func (r *rework) holder(service *identity.Workload, preferred policy.Key) *policy.Policy {
	if p := r.find(preferred); p != nil && r.mayChange(p) {
		return p
	}
	for _, kind := range []string{policy.KindPolicy, policy.KindNetworkPolicy} {
		for _, d := range directions {
			if p := r.home(&side{subject: service, direction: d}, kind); p != nil {
				return p
			}
		}
	}
	p := r.separate(&side{subject: service, direction: policy.Ingress}, service.Service.Name+" answers", 0)
	return &p
}

// mayChange is like [Writer.mayEdit], and includes the policies that the intent itself has named.
func (r *rework) mayChange(p *policy.Policy) bool { return r.isEdited(p) || r.mayEdit(p) }

func (r *rework) isEdited(p *policy.Policy) bool { return r.find(p.Key()) != r.start.find(p.Key()) }

// emptiedAnnotation marks a policy whose last rule the writer has removed. One that always was empty is deliberate.
const emptiedAnnotation = "bulkhead.dev/emptied"

func hasRules(p *policy.Policy) bool { return p != nil && len(p.Spec.Ingress)+len(p.Spec.Egress) > 0 }

func (r *rework) markEmptied() {
	for _, v := range r.edits {
		p := v.policy
		wasEmptied := p != nil && !hasRules(p) && hasRules(r.start.find(v.key))
		if wasEmptied && !policytext.Pointless(p) {
			next := *p
			next.Annotations = labels.Merge(p.Annotations, labels.Set{emptiedAnnotation: "true"})
			_ = r.put(next) // its spec was accepted before
		}
	}
}

// MayBePointless reports whether [api.Rework.Tidy] can delete a policy, if others isolate all that it does.
func MayBePointless(p *policy.Policy) bool {
	wasEmptied := p.Annotations[emptiedAnnotation] != "" && !hasRules(p)
	return policytext.Pointless(p) || (wasEmptied && len(policytext.Settings(p)) == 1 && p.Spec.Lookups == nil)
}

// isFolded reports whether the policies that the intent has created for the pods of a separate one have all of its rules.
func (r *rework) isFolded(p *policy.Policy) bool {
	if !policytext.IsSeparate(p) || p.Spec.Priority != 0 || !r.mayEdit(p) {
		return false
	}
	rest := *p
	for _, v := range r.edits {
		if v.policy == nil || r.start.find(v.key) != nil || !policytext.SameSubject(v.policy, p) {
			continue
		}
		for _, d := range directions {
			policytext.SetRules(&rest, d, policytext.Minus(rest.Rules(d), v.policy.Rules(d)))
		}
	}
	return policytext.Pointless(&rest)
}

// tidy deletes a policy that may be pointless or is folded, if that changes no permission of any pod.
func (r *rework) tidy(name api.PolicyName) error {
	p := r.find(policy.Key(name))
	if p == nil || !(MayBePointless(p) || r.isFolded(p)) || !r.changesNothing(r.withVersion(&version{key: p.Key()}), p) {
		return nil
	}
	return r.delete(name)
}
