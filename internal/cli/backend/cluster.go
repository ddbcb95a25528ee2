package backend

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/backend/team"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// Options describe the command that uses a Cluster.
type Options struct {
	DefaultNamespace func() string // returns the namespace for policies that name none; empty means "default"
	Scope            func() string // returns the namespace that the policy history and rollbacks are limited to; empty means all
	OnlyNamespace    string        // if set, policies of other namespaces are rejected
	DaemonNamespace  string        // the namespace of the daemons; empty means the chart's default
	Warn             func(format string, args ...any)
	Now              func() time.Time

	// Attended means that the process keeps running until a change is confirmed, so that it can roll it back.
	Attended bool
}

// Cluster is an http.RoundTripper for the daemon's API. It is safe for concurrent use.
type Cluster struct {
	kube    *clusterconn.Client
	tunnel  http.RoundTripper           // the connection to a daemon
	graphs  atomic.Pointer[team.Graphs] // nil until RBAC has denied the tunnel
	daemon  *api.Client                 // sends requests through the tunnel, or to graphs once that is set
	options Options
	pending pending

	previewed atomic.Pointer[api.WriteOrder] // of the last preview that a command has received
}

// New returns a Cluster that reaches a daemon through tunnel. Call Close when done.
func New(kube *clusterconn.Client, tunnel http.RoundTripper, o Options) *Cluster {
	if o.Warn == nil {
		o.Warn = func(string, ...any) {}
	}
	b := &Cluster{kube: kube, tunnel: tunnel, options: o}
	b.daemon = api.NewClientWithTransport("the cluster", forwarder{b})
	b.pending.Confirmation = policyhistory.NewConfirmation(processClock())
	return b
}

// AllowOtherNamespaces lifts [Options.OnlyNamespace], for a command that writes its own rules at both ends of a call.
// Call it before the first request.
func (b *Cluster) AllowOtherNamespaces() { b.options.OnlyNamespace = "" }

// AssumeNamespace sets the namespace in which a team works, for a command whose arguments name it. It does not limit an
// administrator. Call it before the first request.
func (b *Cluster) AssumeNamespace(name string) {
	scope := b.options.Scope
	b.options.Scope = func() string {
		if b.IsTeam() {
			return name
		}
		return scope()
	}
}

// IsTeam reports whether the requests so far were answered from one namespace, because RBAC denies access to the daemons.
func (b *Cluster) IsTeam() bool { return b.graphs.Load() != nil }

func (b *Cluster) preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	p, err := b.plan(ctx, r)
	if err != nil {
		return api.Preview{}, err
	}
	if p == nil { // the daemons handle the request themselves
		r.Kubernetes = false
		return b.daemon.Preview(ctx, r)
	}
	if r.Decisions != nil && r.Decisions.Alert != nil {
		p.decisions = &api.Decisions{Alert: r.Decisions.Alert}
	}
	preview, err := b.previewPlan(ctx, p)
	if preview.Order != nil && !p.only {
		preview.Risks = append(preview.Risks, preview.Order.Gaps...)
		b.previewed.Store(preview.Order)
	}
	return preview, err
}

func (b *Cluster) previewPlan(ctx context.Context, p *plan) (api.Preview, error) {
	r, err := p.request()
	if err != nil {
		return api.Preview{}, err
	}
	// The daemon is asked first, because this request may be the one that RBAC denies, which sets b.graphs.
	preview, err := b.daemon.Preview(ctx, r)
	if graphs := b.graphs.Load(); graphs != nil {
		preview, err = graphs.Preview(ctx, r)
		noteUnconfirmable(p, preview.Order)
	}
	preview.Warnings = append(preview.Warnings, p.warnings...)
	if p.undo != nil {
		preview.Reversal = &api.Reversal{Change: p.undo.Row(), Edits: p.undo.edits}
	}
	return preview, err
}

func (b *Cluster) apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	if r.Do == api.DoRollback && b.pending.isAbout(r.Pending) {
		return b.decline(ctx, r)
	}
	if r.Kubernetes { // only a preview may set this field, so Check returns the error for it
		const isPreview = false
		return api.ApplyResult{}, change.Check(&r, isPreview)
	}
	p, err := b.plan(ctx, r)
	if err != nil {
		return api.ApplyResult{}, err
	}
	if p == nil { // the daemons handle the request themselves
		return b.daemon.Apply(ctx, r)
	}
	within, err := b.checkRequest(ctx, r, p)
	if err != nil {
		return api.ApplyResult{}, err
	}
	edits, err := b.edits(ctx, p)
	if err == nil {
		err = checkVersions(r.Edits, edits)
	}
	if err != nil {
		return api.ApplyResult{}, err
	}
	changes, err := b.check(ctx, edits)
	if err != nil {
		return api.ApplyResult{}, b.withModeRemedy(ctx, p, withSuffix(err, "; nothing was changed"))
	}
	b.planOrder(ctx, p, changes)
	result := resultOf(edits, changes)
	write := b.writeChange
	if p.undo != nil {
		write = b.writeUndo
		result.Undone = p.undo.Number
	}
	done, err := write(ctx, r, p, withMessage(changes, r.Message))
	if err != nil {
		return api.ApplyResult{}, err
	}
	aboutSwitch := b.switchWarnings(ctx, p)
	result.Warnings = slices.Concat(p.warnings, done.warnings, aboutSwitch, b.claimEdited(ctx, edits))
	result.Emergency = len(aboutSwitch) > 0
	if b.graphs.Load() != nil && len(r.Edits) > 0 {
		result.Warnings = append(result.Warnings, b.awaitConditions(ctx, changes)...)
	}
	result.Modes = append(result.Modes, done.cleared.Modes...)
	done.entry = b.record(ctx, r, p, done, &result)
	if within > 0 && (len(changes) > 0 || done.cleared.Pending != nil) {
		result.Pending = b.awaitConfirmation(ctx, done, within)
	}
	if err := change.RecordDecisions(ctx, b.daemon, &r, &result); err != nil && !b.IsTeam() { // a team's rules are its decisions
		return result, err
	}
	return result, nil
}

// checkRequest verifies that the preview is still valid, and returns the time for a confirmation.
func (b *Cluster) checkRequest(ctx context.Context, r api.ApplyRequest, p *plan) (within time.Duration, err error) {
	if err := b.pending.Admit(&r); err != nil {
		return 0, err
	}
	if r.Wait != "" {
		return 0, api.Errorf(api.BadRequest, "--wait does not apply to Kubernetes objects; "+
			"to see on how many nodes a policy is active, run: kubectl get bhp")
	}
	within, err = change.ConfirmWithin(&r)
	if err != nil {
		return 0, err
	}
	if within > 0 && !b.options.Attended {
		return 0, api.Errorf(api.BadRequest, "--confirm-within needs a terminal and table output: "+
			"daemons cannot write to the Kubernetes API, so this command must stay to roll the change back")
	}
	if r.Token == "" {
		return within, nil
	}
	preview, err := b.previewPlan(ctx, p)
	if err != nil {
		return 0, err
	}
	p.order = preview.Order
	return within, change.CheckToken(r.Token, preview.Token)
}

// edits reads the live objects and returns the edits of a plan. Namespaces whose modes cannot begin to enforce come first.
func (b *Cluster) edits(ctx context.Context, p *plan) ([]edit, error) {
	var edits []edit
	for _, d := range p.puts {
		live, err := b.get(ctx, d.object)
		if err != nil {
			return nil, err
		}
		edits = append(edits, edit{live, applied(live, d.object)})
	}
	for _, live := range p.deletes {
		edits = append(edits, edit{live, nil})
	}
	namespaces, err := b.namespaceEdits(ctx, p.labels, p.replaced)
	for _, e := range namespaces {
		if beginsToEnforce(e) {
			edits = append(edits, e)
		} else {
			edits = slices.Insert(edits, 0, e)
		}
	}
	return edits, err
}

// withMessage records the reason for a change on its policies, or removes the reason for an earlier change.
func withMessage(edits []edit, message string) []edit {
	for _, e := range edits {
		switch {
		case e.after == nil || e.after.Kind == "Namespace": // no policy to annotate
		case message != "":
			metav1.SetMetaDataAnnotation(&e.after.ObjectMeta, changeCause, message)
		case e.before != nil && e.before.Annotations[changeCause] == e.after.Annotations[changeCause]:
			delete(e.after.Annotations, changeCause)
		}
	}
	return edits
}

// resultOf describes all edits of a request. changes are those of them that change something.
func resultOf(edits, changes []edit) api.ApplyResult {
	r := api.ApplyResult{Kubernetes: true, Created: []string{}, Changed: []string{}, Unchanged: []string{}, Removed: []string{}}
	for _, e := range edits {
		switch name := e.object().String(); {
		case e.object().Kind == "Namespace":
			r.Modes = append(r.Modes, modeChanges(e)...)
		case !slices.Contains(changes, e):
			r.Unchanged = append(r.Unchanged, name)
		case e.before == nil:
			r.Created = append(r.Created, name)
		case e.after == nil:
			r.Removed = append(r.Removed, name)
		default:
			r.Changed = append(r.Changed, name)
		}
	}
	return r
}

// otherNodesDelay is how long the result of a new mode waits for the nodes of its service. One of them may be down.
const otherNodesDelay = 2 * time.Second

// setMode implements PUT on api.PathModes.
func (b *Cluster) setMode(ctx context.Context, want api.ServiceMode) (api.ServiceMode, error) {
	r := api.ApplyRequest{Mode: want.Mode, Services: []string{want.Service}, Token: want.Token}
	if isEmergency(r) {
		return b.daemon.SetMode(ctx, want)
	}
	result, err := b.apply(ctx, r)
	if err != nil {
		return api.ServiceMode{}, err
	}
	actual := api.ServiceMode{Service: want.Service, Mode: want.Mode}

	// The other nodes get the change a moment later than the daemon that answers. The change itself has succeeded.
	deadline := time.Now().Add(otherNodesDelay)
	_, _ = poll(ctx, func(context.Context) (bool, error) {
		rows, err := b.daemon.Modes(ctx) // the time limit of poll would lose the answer of a slow daemon
		i := slices.IndexFunc(rows, func(m api.ServiceMode) bool { return m.Service == want.Service })
		if i >= 0 && want.Service != allServices {
			actual = rows[i]
		}
		return actual.Protection.Status != api.ProtectionUnconfirmed || time.Now().After(deadline), err
	})
	if actual.Mode != want.Mode && want.Mode != api.ModeDefault && actual.Source != api.ModeFromSwitch { // the result names that
		warning := fmt.Sprintf("the annotation is %s, but another setting overrides it; see: kubectl bulkhead status", want.Mode)
		actual.Warnings = append(actual.Warnings, warning)
	}
	actual.Warnings = append(actual.Warnings, result.Warnings...)
	return actual, nil
}

// explain implements api.PathExplain.
func (b *Cluster) explain(ctx context.Context, r api.ExplainRequest) (api.Explanation, error) {
	x, err := b.daemon.Explain(ctx, r) // sets b.graphs if RBAC denies it
	if graphs := b.graphs.Load(); graphs != nil {
		return graphs.Explain(ctx, r)
	}
	return x, err
}

// exposure implements api.PathExposure.
func (b *Cluster) exposure(ctx context.Context, r api.ExposureRequest) (api.Exposure, error) {
	x, err := b.daemon.Exposure(ctx, r) // sets b.graphs if RBAC denies it
	if graphs := b.graphs.Load(); graphs != nil {
		return graphs.Exposure(ctx, r)
	}
	return x, err
}

// propose implements api.PathProposal.
func (b *Cluster) propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error) {
	p, err := b.daemon.Propose(ctx, r) // sets b.graphs if RBAC denies it
	if graphs := b.graphs.Load(); graphs != nil {
		return graphs.Propose(ctx, r)
	}
	return p, err
}

// alertChange implements api.PathAlertChange. The daemon lists changes to Kubernetes objects separately, because it
// cannot write them. A Cluster can, so it moves them to those that the caller applies.
func (b *Cluster) alertChange(ctx context.Context, r api.AlertChangeRequest) (api.AlertChange, error) {
	out, err := b.daemon.AlertChange(ctx, r)
	out.Files = append(out.Files, out.Objects...)
	out.Edits = append(out.Edits, out.ObjectEdits...)
	out.Objects, out.ObjectEdits = nil, nil
	return out, err
}
