// Package exposure measures what can reach a service and what it can reach, and explains each permission by traffic or a
// decision. What neither explains is excess. It does no I/O.
//
// Permissions belong to one end (permissions.go), as in package effect. Pairs of services combine both ends and their
// modes (pairs.go). The parts of rules are examined one by one (parts.go), because a rule can hide behind another.
package exposure

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// Input is what an exposure is computed from.
type Input struct {
	State  *state.State
	Edges  []flow.Edge // including decisions on edges without traffic
	Unseen []declared.Dependency
	Gaps   []string // why edges may be missing
	Now    time.Time

	// Generator has the options with which policies would be generated. A permission that the generator would write is
	// not excess, even if its policy records no reason.
	Generator flow.Options

	// The remaining fields are optional.

	Services   *directory.Directory           // of State.View; without it, no service is gone
	Resolve    func(*flow.Edge) simulate.Edge // replaces [resolve.SeenEdge]
	Absences   state.Absences                 // unlike Gaps, each concerns only some services
	Protection map[identity.Service]state.Service
	Counted    func(policy.Key) *api.PolicyStats // without counts, no rule is called unused
	// OnlySelected means that State lacks the policies of the other services, so that no pair includes one of them.
	OnlySelected bool
}

// survey is one call of [Of].
type survey struct {
	*Input
	set       *policy.Set
	generated *policy.Set // what the generator would write now
	denyAll   *policy.Set // leaves only the implicit permissions
	denyNode  *policy.Set // the same, for a workload whose node is closed
	universe  *effect.Universe
	answers   proposal.Answers

	services []identity.Service // all of them, sorted
	selected map[identity.Service]bool
	notes    []string // about the names in the request
	gaps     []string // why edges of the selected services may be missing

	hostNetwork []*identity.Workload
	imageLimits func() map[identity.Service][]string // see [survey.findImageLimits]

	traffic map[serviceEnd]*traffic
	ends    map[partyEnd]*end
	parts   map[*policy.Policy][]*part
}

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// Of returns the exposure of the services that a request selects.
func Of(in *Input, r api.ExposureRequest) (api.Exposure, error) {
	idle, err := time.ParseDuration(cmp.Or(r.Idle, "0"))
	if err != nil || idle < 0 {
		return api.Exposure{}, api.Errorf(api.BadRequest, "idle %q: want a positive duration, such as 720h", r.Idle)
	}
	s, err := newSurvey(in, r)
	if err != nil {
		return api.Exposure{}, err
	}

	out := api.Exposure{Services: []api.ServiceExposure{}, Limits: append(s.notes, s.limits()...), Incomplete: s.gaps}
	rows := map[identity.Service]*api.ServiceExposure{}
	worst := map[string]permission{}
	for service := range s.selected {
		rows[service], worst[service.String()] = s.describe(service, r.Details)
	}
	out.Pairs = s.countPairs(rows, r)
	if r.Policies {
		out.Policies = s.policyExcess(idle)
	}

	for _, row := range rows {
		out.Services = append(out.Services, *row)
	}

	// Nothing can reach a service while it does not run, so those that do come first.
	idleRank := map[string]int{}
	for service := range s.selected {
		if s.Services.Lookup(service).Life != directory.Running {
			idleRank[service.String()] = 1
		}
	}
	slices.SortFunc(out.Services, func(a, b api.ServiceExposure) int {
		return cmp.Or(idleRank[a.Service]-idleRank[b.Service],
			compareExcess(worst[b.Service], worst[a.Service]), b.Excess-a.Excess, strings.Compare(a.Service, b.Service))
	})
	return out, nil
}

func newSurvey(in *Input, r api.ExposureRequest) (_ *survey, err error) {
	in = withoutGone(in)
	set := in.State.Policies.Set
	s := &survey{
		Input:    in,
		set:      set,
		universe: effect.NewUniverse(in.State.View, set),
		answers:  proposal.Recorded(set.Policies()...),
		selected: map[identity.Service]bool{},
		traffic:  map[serviceEnd]*traffic{},
		ends:     map[partyEnd]*end{},
		parts:    map[*policy.Policy][]*part{},
	}
	s.imageLimits = sync.OnceValue(s.findImageLimits)
	maps.Copy(s.answers, r.Answers)
	if err := s.selectServices(r); err != nil {
		return nil, err
	}
	s.gaps = slices.Concat(in.Gaps, in.Absences.GapsOf(func(service identity.Service) bool { return s.selected[service] }))
	s.indexTraffic()

	both := []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress}
	everyPod := policy.Spec{NamespaceSelector: &metav1.LabelSelector{}, PolicyTypes: both}
	if s.denyAll, err = policy.NewSet(policy.Policy{Kind: policy.KindGlobalPolicy, Name: "all", Spec: everyPod}); err != nil {
		return nil, err
	}
	everyPod.NoNode = true
	if s.denyNode, err = policy.NewSet(policy.Policy{Kind: policy.KindGlobalPolicy, Name: "all", Spec: everyPod}); err != nil {
		return nil, err
	}
	s.hostNetwork = s.Services.OnHost()
	s.generated, err = s.generate()
	return s, err
}

// generate returns the generated policies of at least the namespaces of the selected services.
func (s *survey) generate() (*policy.Set, error) {
	o := s.Generator
	o.Answers = s.answers // without the active policies, whose rules the generator would keep
	o.Now = s.Now
	o.OnlyPolicies = true
	namespaces := map[string]bool{}
	for service := range s.selected {
		namespaces[service.Namespace] = true
		o.Namespace = service.Namespace
	}
	if len(namespaces) > 1 {
		o.Namespace = ""
	}

	var list []policy.Policy
	for _, x := range flow.Suggest(declared.WithInferred(s.Edges, s.Unseen), s.State.View, o) {
		if x.Policy != nil {
			list = append(list, *x.Policy)
		}
	}
	return policy.NewSet(list...)
}

// describe returns the exposure of a service without its pairs, and its worst excess.
func (s *survey) describe(service identity.Service, details bool) (out *api.ServiceExposure, worst permission) {
	out = &api.ServiceExposure{Service: service.String(), Mode: s.State.Modes.Of(service).String(), Limits: s.limitsOf(service)}
	out.Lookups = s.lookupsOf(service)
	out.OpenToNode = s.opensToNode(service)
	if details {
		out.NodeClients = s.nodeClientsOf(service)
	}
	var all []permission
	for _, d := range directions {
		side := Side(out, d)
		side.Isolated = true
		for _, subject := range s.universe.Of(service) {
			e := s.end(subject, d)
			side.Isolated = side.Isolated && e.access.Isolated
			side.Open = side.Open || e.deniesNothing()
			side.Outside = side.Outside || e.passesOutside()
			permissions := e.permissions()
			all = append(all, permissions...)
			for _, p := range permissions {
				if p.Rule != "" && p.Class != api.ClassImplicit {
					side.Rules = append(side.Rules, p.Rule)
				}
			}
		}
		side.Rules = ordered.Union(side.Rules)
	}

	slices.SortStableFunc(all, func(a, b permission) int { return compareExcess(b, a) })
	for _, p := range all {
		if p.Class == api.ClassExcess {
			out.Excess++
		}
		if details {
			out.Permissions = append(out.Permissions, p.row())
		}
	}
	if out.Excess > 0 {
		worst = all[0]
		row := worst.row()
		out.Worst = &row
	}
	return out, worst
}

// Side returns one direction of a service's exposure.
func Side(s *api.ServiceExposure, d policy.Direction) *api.EndExposure {
	if d == policy.Ingress {
		return &s.Ingress
	}
	return &s.Egress
}
