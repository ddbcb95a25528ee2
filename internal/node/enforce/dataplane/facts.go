package dataplane

import (
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/sources"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/hostnet/topology"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// facts are all inputs of a workload's rules at one moment; [facts.spec] computes the rules from them.
type facts struct {
	// The desired state.
	state       *desired.Snapshot
	view        *identity.View
	split       *policy.GroupSplit
	coverage    Coverage
	me          *identity.Workload
	policies    *policy.Set // those of the quarantine, if there is one
	quarantined bool
	mode        policy.Mode
	groups      policy.Placement
	sides       policy.Sides // of groups.Set, with the deny actions
	refusals    *state.Refusals
	grant       policy.Grant
	lookups     state.Lookups
	node        state.NodeState
	queries     firewall.QueryFilter
	dns         dnsInputs
	protected   *firewall.Protected
	clients     []ruleset.Access // see [firewall.Spec.DeniedClients]

	// The workload and its namespace.
	record      store.Workload
	wasRunning  bool
	probesKnown bool // me has all ports that a kubelet calls
	opened      bool // the daemon has opened the namespace
	interfaces  []firewall.Interface
	exempt      map[int]string // see exemptInterfaces
	resolvers   []netip.Addr
	layout      topology.Layout
	forwarding  bool // it changed a forwarding sysctl
	sender      bool // its service has sent frames with a foreign source
	redirected  bool // NAT rules rewrite incoming packets
	hookFull    bool // the rules could not move to the boundary

	activeQueries firewall.QueryFilter

	// The node.
	dropUnreadAnswers bool
	noQueue           bool
	noCut             bool
}

// gatherFacts reads the inputs of the workload's rules, and records those that can become outdated in g.inputs.
func (w *workload) gatherFacts(g *nsHandle) (*facts, error) {
	f := &facts{
		coverage:          w.dp.Coverage(), // read before the state and the view, so that they are at least this complete
		record:            w.Record(),
		wasRunning:        w.wasRunning(),
		opened:            g.ns != nil,
		exempt:            w.exemptInterfaces(),
		resolvers:         w.Resolvers(),
		layout:            w.currentLayout(),
		forwarding:        g.layout.forwarding.Load(),
		redirected:        g.redirected,
		hookFull:          g.hookFull,
		activeQueries:     w.Spec().Queries,
		dropUnreadAnswers: w.dp.cfg.DropUnreadAnswers,
		noQueue:           firewall.NoAnswerQueue(),
		noCut:             firewall.NoCut(),
	}
	f.probesKnown = w.listed.Load() || w.dp.cfg.Kubernetes == nil || f.record.Engine != "" // read before the view, like coverage
	f.state, f.view, f.split = w.dp.current()
	f.me = f.view.Workload(w.id)
	if f.me == nil {
		return nil, ErrWithdrawn
	}
	var err error
	if f.interfaces, err = w.interfaces(); err != nil {
		return nil, err
	}
	f.policies = f.state.SetOf(w.id)
	f.quarantined = f.state.QuarantineOf(f.me) != nil
	f.mode = f.state.ModeOf(resolve.PodPeer(f.me))
	f.groups = w.dp.placeGroups(f, f.me)
	sides := w.sides(g, f.policies, f.groups.Set, f.view, f.me)
	sides = w.withHeldDenials(f, f.state.At(f.view).Confine(f.me, sides))
	f.refusals = w.dp.refusals.of(f.state, f.view)
	sides.Egress, sides.Ingress = f.refusing(policy.Egress, sides.Egress), f.refusing(policy.Ingress, sides.Ingress)
	f.sides = desired.WithDenyActions(w.dp.cfg.OnDeny, sides)
	f.dns = w.takeDNSInputs(f.view, f.me)
	f.lookups = f.state.At(f.view).LookupsOf(f.me)
	if f.record.Engine != "" { // it may have an embedded resolver
		f.lookups = f.state.At(f.view).ConfinedLookups(f.me)
	}
	f.node = f.state.At(f.view).NodeStateOf(f.me)
	f.queries = w.lookups.Filter(f.me, f.lookups, f.filteredInterfaces)
	f.clients = w.takeDeniedClients(f)
	f.grant = sources.Granted(f.policies, f.view, f.me)
	f.sender = w.dp.protector.IsSender(f.me.Service)
	f.protected = w.dp.protector.For(f.view, f.state, f.me, f.expectsForeign())
	g.inputs = f.inputs()
	return f, nil
}

// inputs returns the facts that tell later whether the rules are still up to date.
func (f *facts) inputs() *inputs {
	in := &inputs{
		me:             f.me,
		generation:     f.view.Generation,
		mode:           f.mode,
		lookups:        f.lookups,
		node:           f.node,
		quarantined:    f.policies != f.state.Policies.Set,
		expectsForeign: f.expectsForeign(),
		protected:      f.protected,
	}
	in.set.Store(f.policies)
	return in
}
