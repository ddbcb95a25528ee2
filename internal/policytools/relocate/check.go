package relocate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrAmbiguous reports rules whose meaning for the target only their author can decide.
var ErrAmbiguous = errors.New("some rules cannot be mapped")

// checker compares the verdicts of the input with those after the mapped policies are added. A mapping promises that:
//
//   - the target treats itself and shared peers as the source does;
//   - the target admits the source only on ports that are open to every address, and not where the source denies it;
//   - shared services give the target what they give the source, and it loses nothing there;
//   - nothing else changes.
type checker struct {
	*mapper
	universe      *effect.Universe
	before, after *policy.Set
	overriding    []*metav1.LabelSelector
	problems      []string
	blamed        map[string]bool // the rules that problems name
}

// check returns the broken promises of a mapping, one for each rule.
func (m *mapper) check(input, mapped []policy.Policy) ([]string, error) {
	// The input may have the result of an earlier run, or policies that the target has in addition.
	input = slices.DeleteFunc(slices.Clone(input), func(p policy.Policy) bool {
		replaced := slices.ContainsFunc(mapped, func(o policy.Policy) bool { return o.Key() == p.Key() })
		return replaced || m.namespaces.hasTarget(p.Namespace) || m.projects.hasTarget(directory.Project(p.Spec.PodSelector.MatchLabels))
	})
	ports := portNumbers{}
	before, beforeErr := ports.setOf(input)
	after, afterErr := ports.setOf(slices.Concat(input, mapped))
	if err := cmp.Or(beforeErr, afterErr); err != nil {
		return nil, err
	}

	c := checker{mapper: m, before: before, after: after, overriding: overriding(after), blamed: map[string]bool{}}
	c.universe = effect.NewUniverse(identity.NewIndex("").View(), before, after)
	shared, pairs := m.divide(c.withOverlaps(c.universe.Pods))
	for _, d := range directions {
		for _, subject := range pairs {
			if len(m.projects) == 0 || !standsForShared(subject, pairs, input) {
				c.checkTarget(subject, d)
				c.checkUnmoved(subject.source, d, false)
			}
		}
		for _, subject := range shared {
			c.checkUnmoved(subject, d, true)
		}
	}
	return c.problems, nil
}

// standsForShared reports whether a pod of a project has nothing but the labels of a container outside all projects. On a
// host, a policy without a project is that of a shared service, and no container of the project is expected to match it.
func standsForShared(subject pair, pairs []pair, input []policy.Policy) bool {
	own := subject.source.Workload.Labels
	isAssumed := func(p pair) bool { return p.assumed && maps.Equal(p.source.Workload.Labels, own) }
	selectsIt := func(p policy.Policy) bool { return maps.Equal(p.Spec.PodSelector.MatchLabels, own) }
	hasOnlyProject := len(own) == 1
	return subject.assumed || (!hasOnlyProject && slices.ContainsFunc(pairs, isAssumed) && !slices.ContainsFunc(input, selectsIt))
}

// checkTarget compares one end of a pod of the target with that of its counterpart in the source.
func (c *checker) checkTarget(subject pair, d policy.Direction) {
	source := c.universe.Access(c.before, subject.source, d)
	target := c.universe.Access(c.after, subject.target, d)
	shared, pairs := c.divide(append(c.peers(subject.source, d), c.peers(subject.target, d)...))
	requireSame := func(ofSource, ofTarget *effect.Party) {
		c.report(differing(source.Allowed(ofSource), target.Allowed(ofTarget)), "the target would not work as the source does",
			verdict{source, ofSource}, verdict{target, ofTarget})
	}

	var public portset.Set
	for _, peer := range shared {
		requireSame(peer, peer)
		if peer.Kind == effect.World {
			public = public.Or(target.Allowed(peer))
		}
	}
	for _, peer := range pairs {
		requireSame(peer.source, peer.target)

		permitted := source.Allowed(peer.target)
		problem := "the target could call the source"
		if d == policy.Ingress {
			permitted = permitted.And(public)
			problem = "the target would admit the source"
		}
		c.report(target.Allowed(peer.source).Without(permitted), problem, verdict{target, peer.source}, verdict{source, peer.target})
	}
}

// checkUnmoved checks one end of a shared pod, or of one in the source.
func (c *checker) checkUnmoved(subject *effect.Party, d policy.Direction, isShared bool) {
	before := c.universe.Access(c.before, subject, d)
	after := c.universe.Access(c.after, subject, d)
	unchanged, pairs := c.divide(c.peers(subject, d))

	for _, peer := range pairs {
		unchanged = append(unchanged, peer.source)
		if !isShared {
			unchanged = append(unchanged, peer.target)
			continue
		}
		want := before.Allowed(peer.source).Or(before.Allowed(peer.target))
		c.report(differing(want, after.Allowed(peer.target)), "a shared service would deny the target",
			verdict{before, peer.source}, verdict{after, peer.target})
	}
	for _, peer := range unchanged {
		c.report(differing(before.Allowed(peer), after.Allowed(peer)), "permissions outside the target would change",
			verdict{after, peer}, verdict{before, peer})
	}
}

func (c *checker) peers(subject *effect.Party, d policy.Direction) []*effect.Party {
	return append(c.withOverlaps(c.universe.Peers(subject, d, c.before, c.after)), subject)
}

func differing(a, b portset.Set) portset.Set { return a.Without(b).Or(b.Without(a)) }

// verdict is one end's decision about one peer.
type verdict struct {
	end  *effect.Access
	peer *effect.Party
}

// report records a problem if it affects any port, and names the first rule that decides one of those ports.
func (c *checker) report(ports portset.Set, problem string, compared ...verdict) {
	if len(ports) == 0 {
		return
	}
	rule := ""
	for _, v := range compared {
		for _, r := range v.end.Rulings(v.peer) {
			if len(r.Ports.And(ports)) > 0 {
				rule = cmp.Or(rule, r.Rule)
			}
		}
	}
	rule = cmp.Or(rule, "the selector of a policy")
	if !c.blamed[rule] {
		c.blamed[rule] = true
		c.problems = append(c.problems, rule+": "+problem)
	}
}

// portNumbers gives each port name a number.
type portNumbers map[string]uint16

// setOf returns policies in a form that can be evaluated without a cluster: Services become labels, port names become
// numbers, shadows are promoted, and rules that expire are left out.
func (numbers portNumbers) setOf(list []policy.Policy) (*policy.Set, error) {
	list = slices.Clone(list)
	var shadows []policy.Key
	for i := range list {
		p := &list[i]
		if p.Shadow {
			shadows = append(shadows, p.Key())
		}
		for _, d := range directions {
			var rules []policy.Rule
			for _, r := range p.Rules(d) {
				rules = append(rules, numbers.resolve(r))
			}
			setRules(p, d, rules)
		}
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		return nil, err
	}
	return effect.Permanent(set.Promoted(shadows...)), nil
}

func (numbers portNumbers) resolve(r policy.Rule) policy.Rule {
	r.Ports = slices.Clone(r.Ports)
	for i, p := range r.Ports {
		if p.Port != nil && p.Port.Type == intstr.String {
			name := p.Port.StrVal
			numbers[name] = cmp.Or(numbers[name], uint16(65535-len(numbers)))
			r.Ports[i] = policy.PortNumber(p.Protocol, numbers[name])
		}
	}

	r.Peers = slices.Clone(r.Peers)
	for i, p := range r.Peers {
		if p.Service == nil {
			continue
		}
		r.Peers[i] = policy.Peer{PodSelector: metav1.SetAsLabelSelector(map[string]string{"behind-service": p.Service.Name})}
		if p.Service.Namespace != "" {
			r.Peers[i].NamespaceSelector = metav1.SetAsLabelSelector(map[string]string{nameLabel: p.Service.Namespace})
		}
	}
	return r
}

func ambiguous(problems []string) error {
	return fmt.Errorf("%w:\n  %s\nname the peers of these rules one by one, or leave their policies out and write them for the target by hand",
		ErrAmbiguous, strings.Join(problems, "\n  "))
}
