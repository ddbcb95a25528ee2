package flow

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Format is the kind of policy that Suggest writes.
type Format string

const (
	Native     Format = "native"     // bulkhead.dev/v1alpha1 Policy
	Kubernetes Format = "kubernetes" // networking.k8s.io/v1 NetworkPolicy; comments describe what it cannot express
)

// Options control the output of [Suggest].
type Options struct {
	Namespace  string // only services of this namespace; empty for all
	Service    string // only this "namespace/name"; empty for all
	Format     Format // default Native
	LabelOrder []string
	Nodes      map[string]bool // other nodes whose observations the edges include
	OpenSilent bool            // leave a direction without observed traffic open instead of closing it
	Now        time.Time       // the end of the observation; default: when the last edge was seen

	ObservedOnly bool                                          // write nothing wider than what was observed
	Listening    map[identity.Service][]identity.ContainerPort // ports on which the services' workloads listen
	Notes        []string                                      // lines that are put at the beginning of the summary

	Unreported bool // a node that may have run pods has not reported their calls

	RouteParents map[identity.Service][]string // the IngressClasses and Gateways that each controller serves

	Active  *policy.Set       // the policies whose answers and rules are kept; may be nil
	Answers map[string]string // the name of a choice by question ID; they replace those of Active

	CannotAsk bool                        // the caller shows no questions, so ports with many outside peers stay open
	Deleted   func(namespace string) bool // reports namespaces whose active rules are not kept; may be nil
	Retired   func(identity.Service) bool // reports services whose permissions in active rules are not kept; may be nil

	// OnlyPolicies saves work if the caller reads only [Suggestion.Policy]. Rules and Notes are then incomplete.
	OnlyPolicies bool

	// Profiles must be set if the edges and the view cover only one namespace and its peers.
	Profiles map[identity.Service]Profile
}

// Suggestion is the policy of one service, or of several with the same rules. The last suggestion may have no policy
// and holds the summary in Notes, and the questions about services without a policy.
type Suggestion struct {
	Service identity.Service // the first of the services; zero for the summary
	Policy  *policy.Policy   // nil if there is no policy; Notes then gives the reason
	Notes   []string

	Rules     []api.ProposedRule // the reasons for the policy, for each of its services
	Questions []api.Question     // the decisions about its services, answered or not

	joined   []identity.Service // the services after the first
	inferred int                // the number of rules that are marked as inferred
	unneeded int                // see side.unneeded
	reasons  reasons.Table
}

// Suggest generates policies that allow the observed edges and little else. The result depends on
// which edges are Allowed and on the known workloads. It does not depend on the order of the edges,
// and uses counts and times only to recognize dynamic ports. Every rule has a reason. A rule for
// peers that were not observed needs the answer to a question, unless the evidence leaves no doubt.
//
// A service with traffic in only one direction is closed in the other, and the summary reports
// that. A service gets no policy if it has neither traffic nor answers, or no labels can select it.
// No rules are generated for DNS and for probes from the local node, which are allowed by default.
func Suggest(edges []Edge, v *identity.View, o Options) []Suggestion {
	if len(o.LabelOrder) == 0 {
		o.LabelOrder = identity.DefaultLabelOrder
	}
	o.Format = cmp.Or(o.Format, Native)
	s := newSuggester(v, o)
	edges = resolved(edges, v)
	allowed := s.index(edges)
	s.findResolvers(edges)
	s.findShared()
	if !o.ObservedOnly {
		s.findTracks()
	}
	s.findDynamicPorts(allowed)
	s.findNodePorts(allowed)
	s.addAgents(allowed, edges)
	if o.Profiles != nil {
		s.useProfiles()
	}
	s.findReplaced()
	var all []Suggestion
	for _, svc := range s.services() {
		if suggestion, why := s.suggest(svc); suggestion != nil {
			all = append(all, *suggestion)
		} else {
			s.without = append(s.without, s.display(svc)+": "+why)
		}
	}
	all = joinKeepingModes(all, o.Active, v)
	all = append(all, s.memberJobs(all)...)
	for _, suggestion := range all {
		suggestion.reasons.Annotate(suggestion.Policy)
	}
	if notes := s.summary(all); len(notes) > 0 {
		all = append(all, Suggestion{Notes: notes, Questions: s.undecided})
	}
	return all
}

// suggester holds the state for generating the policies of all services.
type suggester struct {
	Options
	view    *identity.View
	members map[identity.Service][]*identity.Workload // the workloads of each service, sorted by ID
	in, out map[identity.Service][]*Edge              // the allowed edges of each service
	sharedServices
	selectors
	nodePorts
	replacements
	directory  *directory.Directory
	refused    []*Edge // in review
	asResolver map[identity.Service]*directory.Resolver
	upstreams  map[*Edge][]End
	resolvers  []netip.Addr     // see sharedResolvers
	recorded   proposal.Answers // by the active policies
	questions  map[identity.Service][]question
	declared   map[identity.Service]map[ports]bool
	dynamic    map[*Edge]dynamicPort
	ranges     map[identity.Service][]question         // see findRanges
	ofAgents   map[*Edge]bool                          // see addAgents
	standbyOf  map[identity.Service][]identity.Service // for each idle release track, the active tracks that it may replace

	begun     time.Time                 // when the first edge was seen
	denied    map[identity.Service]bool // services with connections that policy denies, in any mode
	without   []string                  // services without a policy, and why
	undecided []api.Question            // about services that get no policy until all have an answer
	lost      []string                  // observed traffic that the format cannot express
	fragile   []string                  // edges to addresses without a name
	movable   []string                  // edges from private addresses
	alerted   []string                  // edges that only mode alert lets pass
	unsettled []string                  // edges whose port may change
	held      int                       // edges that await a decision
}

func newSuggester(v *identity.View, o Options) *suggester {
	s := &suggester{
		view:      v,
		directory: directory.OfView(v),
		Options:   o,
		members:   map[identity.Service][]*identity.Workload{},
		declared:  declaredPorts(v),
		in:        map[identity.Service][]*Edge{},
		out:       map[identity.Service][]*Edge{},
		standbyOf: map[identity.Service][]identity.Service{},
		resolvers: sharedResolvers(v),
		questions: map[identity.Service][]question{},
		ranges:    map[identity.Service][]question{},
		denied:    map[identity.Service]bool{},
		selectors: selectors{
			namespaces: map[string]*identity.Selectors{},
			own:        map[identity.Service]selector{},
			behind:     map[string]*trackGroup{},
			tracks:     map[identity.Service]*trackGroup{},
		},
	}
	if o.Active != nil {
		s.recorded = proposal.Recorded(slices.Concat(o.Active.Policies(), o.Active.Shadows())...)
	}
	for _, w := range v.Workloads {
		if !w.HostNetwork {
			s.members[w.Service] = append(s.members[w.Service], w)
		}
	}
	return s
}

// index groups the allowed edges by service, and returns them sorted. It also records the period of observation, and the
// edges that are held, alerted or denied.
func (s *suggester) index(edges []Edge) (allowed []*Edge) {
	inferNow := s.Now.IsZero()
	for i := range edges {
		e := &edges[i]
		if inferNow && e.Last.After(s.Now) {
			s.Now = e.Last
		}
		if e.Refused() {
			s.refused = append(s.refused, e)
		}
		if e.Waits() && (s.isSelected(e.Client) || s.isSelected(e.Server)) {
			s.held++
		}
		if e.Alerted() && (s.isSelected(e.Client) || s.isSelected(e.Server)) {
			s.alerted = append(s.alerted, s.displayEdge(e.Key))
		}
		earlier := !e.First.IsZero() && e.First.Before(s.begun)
		if earlier || s.begun.IsZero() {
			s.begun = e.First
		}
		declared := e.acceptedUnseen() && !s.ObservedOnly
		if e.Allowed() || declared {
			allowed = append(allowed, e)
		} else if e.Denied()+e.WouldDeny() > 0 {
			s.denied[e.Client.Service] = true
			s.denied[e.Server.Service] = true
		}
	}
	slices.SortFunc(allowed, func(a, b *Edge) int { return a.Key.Compare(b.Key) })
	for _, e := range allowed {
		if e.Server.Kind == identity.Pod {
			s.in[e.Server.Service] = append(s.in[e.Server.Service], e)
		}
		if e.Client.Kind == identity.Pod {
			s.out[e.Client.Service] = append(s.out[e.Client.Service], e)
		}
	}
	return allowed
}

// services returns the running and observed services that the options select, sorted.
func (s *suggester) services() []identity.Service {
	all := slices.Collect(maps.Keys(s.members))
	all = slices.AppendSeq(all, maps.Keys(s.in))
	all = slices.AppendSeq(all, maps.Keys(s.out))
	slices.SortFunc(all, compareServices)
	return slices.DeleteFunc(slices.Compact(all), func(svc identity.Service) bool {
		return !s.isSelected(End{Kind: identity.Pod, Service: svc})
	})
}

func compareServices(a, b identity.Service) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}

// isSelected reports whether the options select the service at an end.
func (s *suggester) isSelected(end End) bool {
	if end.Kind != identity.Pod {
		return false
	}
	inNamespace := s.Namespace == "" || s.directory.Contains(s.Namespace, end.Service)
	return inNamespace && directory.Selects(s.view, s.Service, end.String())
}

// countWorkloads returns how many workloads of a service are running, and how many run on nodes whose observations the
// edges include. Both are zero for a job that has ended.
func (s *suggester) countWorkloads(svc identity.Service) (running, observed int) {
	for _, w := range s.members[svc] {
		if !w.IsRunning() {
			continue
		}
		running++
		if w.Local || s.Nodes[w.Node] {
			observed++
		}
	}
	return running, observed
}

// suggest returns the policy of one service, or the reason why it gets none.
func (s *suggester) suggest(svc identity.Service) (suggestion *Suggestion, why string) {
	running, observed := s.countWorkloads(svc)
	silent := !slices.ContainsFunc(slices.Concat(s.in[svc], s.out[svc]), (*Edge).Allowed)
	switch {
	case !s.isKnown(svc):
		return nil, "nothing is known of its workloads"
	case running > 0 && observed == 0:
		return nil, "its workloads run on other nodes, and their traffic was not observed here"
	case silent && s.askSilent(svc): // its answers take the place of traffic
	case len(s.in[svc])+len(s.out[svc]) == 0 && s.denied[svc]:
		return nil, "policy denies all of its observed traffic, see bulkhead alerts"
	case silent:
		return nil, "no traffic was observed"
	}
	selector, exact := s.selectorOf(svc)
	if !exact {
		return nil, missingLabel(svc)
	}
	p := &policy.Policy{Kind: policy.KindPolicy, Namespace: svc.Namespace, Name: cmp.Or(s.renamed[svc], objectName(svc.Name))}
	if s.Format == Kubernetes {
		p.Kind = policy.KindNetworkPolicy
	}
	p.Spec.PodSelector = selector
	s.keepSettings(svc, &p.Spec)
	suggestion = &Suggestion{Service: svc, Policy: p}
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		side := s.side(svc, dir)
		s.keepActive(svc, dir, &side)
		if side.silent {
			// Closing the direction could deny traffic that cannot be expressed or was not observed.
			if side.lost || s.OpenSilent || observed < running {
				suggestion.Rules = append(suggestion.Rules, describeOpen(svc, dir))
				continue
			}
			suggestion.Rules = append(suggestion.Rules, s.describeClosed(svc, dir))
		}
		suggestion.Rules = append(suggestion.Rules, side.proposed...)
		suggestion.inferred += side.inferred
		suggestion.unneeded += side.unneeded
		suggestion.reasons.Merge(side.reasons)
		if dir == policy.Ingress {
			p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, networkingv1.PolicyTypeIngress)
			p.Spec.Ingress = side.rules
		} else {
			p.Spec.PolicyTypes = append(p.Spec.PolicyTypes, networkingv1.PolicyTypeEgress)
			p.Spec.Egress = side.rules
		}
	}
	if len(p.Spec.PolicyTypes) == 0 {
		return nil, "none of its observed traffic needs a policy"
	}
	if _, err := policy.NewSet(*p); err != nil {
		return nil, "it cannot be written: " + clean(err.Error())
	}
	s.noteQuestions(suggestion)
	return suggestion, ""
}

// isKnown reports whether the labels of a service's workloads are known.
func (s *suggester) isKnown(svc identity.Service) bool {
	return len(s.members[svc]) > 0 || s.view.Remembered(svc) != nil
}

// clean replaces control characters, so that an untrusted name cannot end a YAML comment.
func clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r == 0x85 || r == 0x2028 || r == 0x2029 {
			return '?'
		}
		return r
	}, s)
}
