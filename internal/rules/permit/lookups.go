package permit

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// LookupPolicy returns the policy that restricts the lookups of one service. It is separate from the service's other
// rules, because a daemon that does not know spec.lookups ignores the permissions of a policy that has it.
func LookupPolicy(s identity.Service, names []string) policy.Policy {
	const maxLength = 200
	name := strings.Trim(notInLookupPolicyName.ReplaceAllString(strings.ToLower(s.Name), "-"), "-")
	if name != s.Name || len(name) > maxLength { // keep the names of different services apart
		sum := sha256.Sum256([]byte(s.Name))
		name = strings.TrimPrefix(fmt.Sprintf("%.*s-%x", maxLength, name, sum[:3]), "-")
	}
	return policy.Policy{
		Kind:      policy.KindPolicy,
		Namespace: s.Namespace,
		Name:      name + "-lookups",
		Spec: policy.Spec{
			NoIsolation: true,
			PodSelector: metav1.LabelSelector{MatchLabels: map[string]string{identity.ServiceLabel: identity.LabelValue(s.Name)}},
			Lookups:     &policy.Lookups{Names: names},
		},
	}
}

var notInLookupPolicyName = regexp.MustCompile(`[^a-z0-9-]+`)

// IsLookupPolicy reports whether p does nothing but list the lookups of one service.
func IsLookupPolicy(p *policy.Policy, s identity.Service) bool {
	if p == nil || p.Spec.Lookups == nil || p.Namespace != s.Namespace {
		return false
	}
	plain := LookupPolicy(s, p.Spec.Lookups.Names)
	return policytext.SameRules(p, &plain)
}

// SetLookup allows or denies the lookup of a name by a workload's service. It never begins a restriction, because that
// would deny other names.
func (w *Writer) SetLookup(client *identity.Workload, name string, allow bool) error {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	rules := effect.Lasting(w.result()).Lookups(client)
	if allowed, _ := rules.Decide(name); allowed == allow {
		return nil
	}

	p := LookupPolicy(client.Service, nil)
	own := slices.IndexFunc(rules.Policies, func(p *policy.Policy) bool {
		return IsLookupPolicy(p, client.Service) && (w.indexOf(p.Key()) >= 0 || w.Editable == nil || w.Editable(p))
	})
	if own >= 0 {
		p = *rules.Policies[own]
	}
	for n, base := 2, p.Name; own < 0 && (w.find(p.Key()) != nil || w.Set.FindShadow(p.Key()) != nil); n++ {
		p.Name = fmt.Sprintf("%s-%d", base, n)
	}
	names := slices.DeleteFunc(slices.Clone(p.Spec.Lookups.Names), func(listed string) bool { return listed == name })
	if allow {
		names = append(names, name)
	}
	p.Spec.Lookups = &policy.Lookups{Names: names}

	next, err := w.with(p)
	if err != nil {
		return err
	}
	if allow || own >= 0 {
		rules = effect.Lasting(next.result()).Lookups(client)
	}
	if allowed, reason := rules.Decide(name); allowed != allow {
		return errors.New(reason)
	}
	w.draft = next
	return nil
}
