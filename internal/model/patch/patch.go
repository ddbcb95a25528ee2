// Package patch answers an [api.PatchRequest] from a state. It resolves the names in the request, has package permit write
// the rules, and reports their effect. The daemon and the commands of a team share it. It does no I/O.
package patch

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxCalls limits the calls and revisions that one request names.
const maxCalls = 10_000

// Source is what a patch is computed from.
type Source struct {
	State    *state.State
	Now      time.Time
	Edges    []flow.Edge          // recorded or declared
	Services *directory.Directory // of State.View; nil means the services that State knows
	Owners   *identity.Index      // has the former owners of addresses; may be nil

	// Resolutions returns what the workloads of a service know about the hosts that match a pattern. It may be nil.
	Resolutions func(client identity.Service, pattern string) []resolve.Resolution

	// HostsEntry returns the address that the workloads of a service have for a name in /etc/hosts, if any. If it is nil,
	// only hostAliases count.
	HostsEntry func(client *identity.Workload, name string) netip.Addr

	// Namespace limits the edits to one namespace, for a caller that cannot read the policies of others.
	Namespace string
	// AnySource edits a policy wherever it is defined, for a caller that edits the user's files too.
	AnySource bool
	// Signed means that an edit of the active policies is refused or raises an alert, because it has no signature.
	Signed bool
}

// Builder collects the intents of one request.
type Builder struct {
	Writer *permit.Writer
	Patch  api.Patch // without edits, effect and commands until Finish

	source  Source
	request *api.PatchRequest
	decided []permit.Call
	covered []permit.Call         // see Cover
	active  func() *permit.Writer // evaluates the active policies, which those of a folder replace in Writer

	commands []command.Command // that the obstacles and notes suggest
	withheld []string          // see Withhold

	resolved map[resolutionKey][]resolve.Resolution // the results of source.Resolutions
}

// New returns a Builder with the calls and revisions of a request. Its other intents need evidence, so the caller adds
// them. Errors are of type *api.Error.
func New(s Source, r *api.PatchRequest) (*Builder, error) {
	switch n := len(r.Calls) + len(r.Routes) + len(r.Revisions) + len(r.Reworks) + len(r.CloseNode) + len(r.Refused); {
	case n > maxCalls:
		return nil, api.Errorf(api.BadRequest, "%d calls, limit %d", n, maxCalls)
	case r.Deny && (!r.Until.IsZero() || len(r.Accepted)+len(r.Routes) > 0):
		return nil, api.Errorf(api.BadRequest, "deny cannot be combined with until, accepted or routes")
	case !r.Until.IsZero() && !r.Until.After(s.Now):
		return nil, api.Errorf(api.BadRequest, "until %s: that time has passed; check the clocks", r.Until.Format(time.RFC3339))
	}

	if s.Services == nil {
		s.Services = directory.Of(directory.Snapshot{View: s.State.View, Named: s.State.NamedServices(s.Now)})
	}
	b := &Builder{source: s, request: r}
	b.active = sync.OnceValue(func() *permit.Writer { return permit.New(Options(s.State, s.Now)) })
	o, err := b.options()
	if err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	b.Writer = permit.New(o)

	if r.Separately {
		return b, nil
	}
	for _, named := range r.Calls {
		if err := b.DecideNamed(named); err != nil {
			return nil, err
		}
	}

	b.withdrawRefused(r.Refused)
	for _, service := range r.Accepted {
		b.keepUpstreams(service)
	}

	var narrowed []api.PolicyText
	for _, revision := range r.Revisions {
		if revision.Service == "" { // it is meant for all pods of its policy
			narrowed = append(narrowed, revision.PolicyText)
			continue
		}
		end, err := b.end(revision.Service)
		if err != nil || end.Workload == nil {
			return nil, cmp.Or[error](err, api.Errorf(api.BadRequest, "%s: not a service", revision.Service))
		}
		if err := b.Writer.Revise(end.Workload, policy.Key(revision.PolicyName), revision.Before, revision.After); err != nil {
			b.Obstaclef("%s: %v", b.words().Name(revision.Service), err)
		}
	}
	if len(narrowed) > 0 {
		if err := b.Writer.Narrow(narrowed...); err != nil {
			b.Obstaclef("%v", err)
		}
	}
	b.rework(r.Reworks)
	if r.Handover != "" {
		b.leave(r.Handover)
	}
	return b, nil
}

// Options returns the options of a writer for the policies of a state. It edits those that the nodes or the Kubernetes API
// store.
func Options(s *state.State, now time.Time) permit.Options {
	editable := func(p *policy.Policy) bool {
		from := s.Policies.ByRef[state.PolicyRefOf(p)].From
		return from == state.SourceAPI || from == state.SourceKubernetes
	}
	return permit.Options{View: s.View, Set: s.Policies.Full, Now: now, Editable: editable, Enforces: s.WithoutQuarantines().Enforces}
}

// options determines the policies that the writer starts from, and those that it may edit.
func (b *Builder) options() (o permit.Options, err error) {
	s, r := b.source.State, b.request
	o = Options(s, b.source.Now)
	o.IsGone = b.source.Services.IsGone
	if r.Folder != nil {
		return b.inFolder(o)
	}

	o.Live = true
	store := state.SourceAPI
	if r.Kubernetes {
		store = state.SourceKubernetes
	}
	o.Editable = func(p *policy.Policy) bool {
		stored, exists := s.Policies.ByRef[state.PolicyRefOf(p)] // the stand-in of an unreadable policy does not exist
		return exists && (stored.From == store || b.source.AnySource) && !slices.Contains(r.Fixed, api.PolicyName(p.Key()))
	}
	return o, nil
}

// Decide allows or denies calls that a user has named, as the request says. It reports whether that succeeded.
func (b *Builder) Decide(calls ...permit.Call) bool {
	for i, c := range calls {
		inTunnel := c.Protocol == identity.TCP && declared.InMesh(c.Client.Workload) && declared.InMesh(c.Server.Workload)
		if inTunnel && c.Port != declared.TunnelPort {
			b.Obstaclef("%s: an ambient mesh carries all TCP between them on port %d, so policy cannot decide one port; "+
				"name that port to decide all of them", c, declared.TunnelPort)
			return false
		}
		calls[i].Explicit = true
		calls[i].Until = b.request.Until
		calls[i].Reason = reasons.Reason{Basis: api.BasisAccepted}
		if name := c.Server.Peer.DNSName; name != "" {
			calls[i].Addrs = b.addrsOf(c.Client.Workload, name)
			calls[i].Aliased = b.request.Deny && len(b.allowedOrigins(c.Client.Workload, name)) > 0
		}
		calls[i].Pin = b.request.Deny && b.needsPin(calls[i])
		calls[i].Ahead = !b.request.Deny && !b.onlyDecides(calls[i])
	}
	if b.request.Deny {
		return b.Write(b.deny, calls...)
	}
	if !b.Write(b.Writer.Allow, calls...) {
		return false
	}
	for _, c := range calls {
		b.offerTCP(c)
		if note := directory.RunNote(b.Writer.View, c.Client.Workload); note != "" {
			b.Notef("%s", note)
		}
	}
	return true
}

// deny is [permit.Writer.Deny], except that a recorded call to a name can be refused before its client has a policy, or a
// narrow one. The refusal then keeps it out of that policy.
func (b *Builder) deny(calls ...permit.Call) error {
	err := b.Writer.Deny(calls...)
	if errors.Is(err, permit.ErrOpenEgress) || errors.Is(err, permit.ErrOpenNode) || errors.Is(err, permit.ErrWideRule) {
		err = cmp.Or(b.Writer.Withdraw(calls...), err)
	}

	switch recorded := len(calls) == 1 && len(decidedEdges(b.source.Edges, calls)) > 0; {
	case err == nil:
		for _, c := range calls {
			if doubt := b.Writer.Doubt(c); doubt != nil {
				b.Obstaclef("%s may still pass: %v", c, doubt)
			}
			b.checkAliases(c)
		}
	case recorded && errors.Is(err, permit.ErrOpenEgress) && !b.Writer.Enforces(calls[0].Client.Workload):
		b.Notef("%v", err) // its mode lets every denied call pass
		b.Patch.Pending = append(b.Patch.Pending, err.Error())
	case recorded && errors.Is(err, permit.ErrOpenNode) && len(b.request.Calls) > 0 && b.isClosingNode(calls[0].Server.Workload):
		b.Notef("%v", err) // that step has asked for the decision
		b.Patch.Pending = append(b.Patch.Pending, err.Error())
	case recorded && (errors.Is(err, permit.ErrOpenEgress) || errors.Is(err, permit.ErrOpenNode)):
		b.Obstaclef("%s: %v", calls[0], err)
	case recorded && errors.Is(err, permit.ErrWideRule):
		b.Obstaclef("%s still passes: %v", calls[0], err)
		b.noteSharedAddress(calls[0])
	default:
		return err
	}
	return nil
}

// Write applies an intent of the Writer to calls. If that fails, it records the obstacle and returns false.
func (b *Builder) Write(intent func(...permit.Call) error, calls ...permit.Call) bool {
	for i := range calls {
		b.limitToNamespace(&calls[i])
	}
	if err := intent(calls...); err != nil {
		b.Obstaclef("%s: %v", calls[0], err)
		return false
	}

	b.decided = append(b.decided, calls...)
	for _, c := range calls {
		if c.Explicit {
			b.checkBlock(c)
		}
		for _, end := range []permit.End{c.Client, c.Server} {
			if end.Workload != nil {
				b.Patch.Services = append(b.Patch.Services, end.String())
				b.checkQuarantine(c, end.Workload.Service)
			}
		}
	}
	return true
}

// Cover extends the decision to the recorded edges of calls that got their rules in another form.
func (b *Builder) Cover(calls ...permit.Call) { b.covered = append(b.covered, calls...) }

// Decided returns the calls whose intent has succeeded.
func (b *Builder) Decided() []permit.Call { return b.decided }

// checkQuarantine reports an end whose policies are suspended, so that an allowed call stays denied.
func (b *Builder) checkQuarantine(c permit.Call, s identity.Service) {
	if b.request.Deny || !b.source.State.HasQuarantines() {
		return
	}
	for _, w := range b.source.State.View.In(s.Namespace) {
		if w.Service == s && b.source.State.QuarantinedPeer(resolve.PodPeer(w)) != nil {
			b.Obstaclef("%s: %s is quarantined, so its policies apply only once that is lifted", c, directory.WorkloadName(w))
		}
	}
}

// limitToNamespace leaves out the end of a call that belongs to another namespace, and names the command for its owner.
func (b *Builder) limitToNamespace(c *permit.Call) {
	if b.source.Namespace == "" {
		return
	}

	c.Only = []policy.Direction{}
	var others []string
	add := func(d policy.Direction, w *identity.Workload) {
		if w != nil && w.Namespace == b.source.Namespace {
			c.Only = append(c.Only, d)
		} else if w != nil {
			others = append(others, w.Namespace)
		}
	}
	add(policy.Egress, c.Client.Workload)
	add(policy.Ingress, c.Server.Workload)

	switch {
	case len(c.Only) == 0:
		b.Obstaclef("%s: neither end is in namespace %s", c, b.source.Namespace)
	case len(others) > 0 && !b.request.Deny && len(decidedEdges(b.source.Edges, []permit.Call{*c})) == 0:
		b.Notef("%s: it is unknown whether namespace %s allows it; its owner runs: kubectl %s", c, others[0],
			command.Allow(c.Named()).In(others[0]).String()) // as text, because this user cannot run it
	}
}

// Covered returns the edges of the source that are part of the calls written so far.
func (b *Builder) Covered() []api.Connection { return decidedEdges(b.source.Edges, b.decided) }

// Obstaclef records why a part of the intent cannot be achieved.
func (b *Builder) Obstaclef(format string, args ...any) {
	addOnce(&b.Patch.Obstacles, fmt.Sprintf(format, args...))
	b.commands = append(b.commands, command.Suggested(args...)...)
}

// Notef records a fact that the effect does not show.
func (b *Builder) Notef(format string, args ...any) {
	addOnce(&b.Patch.Notes, fmt.Sprintf(format, args...))
	b.commands = append(b.commands, command.Suggested(args...)...)
}

func addOnce(list *[]string, text string) {
	if !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// Finish returns the patch.
func (b *Builder) Finish() (api.Patch, error) {
	edits, err := b.Writer.Edits()
	if err != nil {
		return api.Patch{}, err
	}

	out := b.Patch
	out.Edits = append(Texts(edits), out.Edits...)
	out.Notes = append(out.Notes, b.Writer.Notes()...)
	out.Pending = ordered.Union(out.Pending, b.Writer.Pending())
	out.Commands, out.Advice = b.suggestions()
	out.Services = ordered.Union(out.Services)
	listed := map[api.Connection]bool{}
	for _, c := range b.decided {
		call := api.Connection{Client: c.Client.String(), Server: c.Server.String(), Protocol: c.Protocol.String(), Port: c.Port}
		if !listed[call] {
			listed[call] = true
			out.Calls = append(out.Calls, call)
		}
	}
	out.Effect = api.Effect{Changes: []api.PermissionChange{}}
	if len(edits) > 0 {
		result := b.Writer.Result()
		out.Effect = impact.Between(b.Writer.View, b.Writer.Set, result, b.source.State.Modes.UnderSet(result), b.source.Now)
	}
	if b.request.Until.IsZero() { // accepting an edge would give it a permanent rule later
		out.Edges = append(decidedEdges(b.source.Edges, slices.Concat(b.decided, b.covered)), b.unseen()...)
	}
	return out, nil
}

// Texts converts edits for the API.
func Texts(edits []permit.Edit) []api.PolicyText {
	out := make([]api.PolicyText, len(edits))
	for i, e := range edits {
		out[i].PolicyName = api.PolicyName(e.Key)
		if e.Before != nil {
			out[i].Before = e.Before.Text
		}
		if e.After != nil {
			out[i].After = e.After.Text
		}
	}
	return out
}

// Rules describes the permissions that an effect adds in the form of proposed rules. Their evidence is among calls.
func Rules(e api.Effect, calls ...api.Connection) (out []api.ProposedRule) {
	for _, c := range e.Changes {
		if c.Gains != "" {
			rule := api.ProposedRule{Service: c.Service, Direction: c.Direction, Basis: api.BasisAccepted, Peer: c.Peer, Ports: []string{c.Gains}}
			rule.Evidence = evidenceOf(c, calls)
			out = append(out, rule)
		}
	}
	return out
}

// evidenceOf returns the calls that led to a gain: those with its peer or, if the peer is a group, all at its end.
func evidenceOf(c api.PermissionChange, calls []api.Connection) []api.Connection {
	var atEnd, withPeer []api.Connection
	for _, call := range calls {
		own, peer := call.Server, call.Client
		if c.Direction == policy.Egress.String() {
			own, peer = peer, own
		}
		if own != cmp.Or(c.Subject, c.Service) {
			continue
		}
		atEnd = append(atEnd, call)
		if peer == c.Peer {
			withPeer = append(withPeer, call)
		}
	}
	if len(withPeer) > 0 {
		return withPeer
	}
	return atEnd
}
