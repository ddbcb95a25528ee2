// Package kubewrite stores policies and modes as Kubernetes objects, with the user's own credentials.
//
// A [Writer] is an http.RoundTripper in front of a daemon's API, so commands and the map need no second code path.
// It answers the requests that change something, asks the daemon for previews, and passes on everything else.
package kubewrite

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/kubeclient"
)

// settleTime limits the wait until the daemon has seen a change.
const settleTime = 10 * time.Second

// Options describe the command that uses a Writer.
type Options struct {
	DefaultNamespace func() string // of policies that name none; empty: "default"
	Scope            func() string // namespace that the history and rollbacks are limited to; empty: all
	OnlyNamespace    string        // if set, policies of other namespaces are rejected

	// Attended means that the process keeps running until a change is confirmed, so that it can roll it back.
	Attended bool
}

// Writer translates changes into writes of API objects. It is safe for concurrent use.
type Writer struct {
	kube    *kubeclient.Client
	next    http.RoundTripper
	daemon  *api.Client
	options Options
	pending pending
}

// New returns a Writer in front of next, which reaches a daemon. Call Close when done.
func New(kube *kubeclient.Client, next http.RoundTripper, o Options) *Writer {
	return &Writer{kube: kube, next: next, daemon: api.NewClientWithTransport("the cluster", next), options: o}
}

func (w *Writer) preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	p, err := w.plan(ctx, r)
	if err != nil {
		return api.Preview{}, err
	}
	if p == nil {
		return w.daemon.Preview(ctx, r)
	}
	return w.previewPlan(ctx, p)
}

func (w *Writer) previewPlan(ctx context.Context, p *plan) (api.Preview, error) {
	r, err := p.request()
	if err != nil {
		return api.Preview{}, err
	}
	preview, err := w.daemon.Preview(ctx, r)
	preview.Warnings = append(preview.Warnings, p.warnings...)
	return preview, err
}

func (w *Writer) apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	if r.Do == api.DoRollback && r.Generation == nil && (r.Pending == 0 && w.pending.get() != nil || r.Pending >= firstObjectChange) {
		return w.rollBackPending(ctx, r.Pending)
	}
	p, err := w.plan(ctx, r)
	if err != nil {
		return api.ApplyResult{}, err
	}
	if p == nil {
		return w.daemon.Apply(ctx, r)
	}
	within, err := w.checkRequest(ctx, r, p)
	if err != nil {
		return api.ApplyResult{}, err
	}
	edits, err := w.edits(ctx, p)
	if err != nil {
		return api.ApplyResult{}, err
	}
	changes, err := w.check(ctx, edits)
	if err != nil {
		return api.ApplyResult{}, withSuffix(err, "; nothing was changed")
	}
	done, err := w.commit(ctx, withMessage(changes, r.Message))
	if err != nil {
		return api.ApplyResult{}, err
	}
	result := resultOf(edits, changes)
	result.Warnings = p.warnings
	if err := w.settle(ctx, p); err != nil {
		result.Warnings = append(result.Warnings, "the change is stored, but may not be active: "+err.Error())
	}
	cleared, err := w.clearOverrides(ctx, r, p.overrides)
	if err != nil {
		return api.ApplyResult{}, errors.Join(err, w.revert(context.WithoutCancel(ctx), done))
	}
	result.Modes = append(result.Modes, cleared.Modes...)
	if within > 0 && (len(done) > 0 || cleared.Pending != nil) {
		result.Pending = w.awaitConfirmation(ctx, undo{done, cleared.Pending}, within)
	}
	return result, nil
}

// checkRequest verifies that the preview is still valid, and returns the time for a confirmation.
func (w *Writer) checkRequest(ctx context.Context, r api.ApplyRequest, p *plan) (within time.Duration, err error) {
	if waiting := w.pending.get(); waiting != nil {
		return 0, api.Errorf(api.Conflict, "change %d awaits confirmation; confirm it or roll it back first", waiting.Generation)
	}
	if r.Wait != "" {
		return 0, api.Errorf(api.BadRequest, "--wait does not apply to Kubernetes objects; to see on how many nodes a policy is active, run: kubectl get bhp")
	}
	if r.ConfirmWithin != "" {
		if within, err = time.ParseDuration(r.ConfirmWithin); err != nil || within < time.Second {
			return 0, api.Errorf(api.BadRequest, "confirmWithin %q: want a duration such as 60s", r.ConfirmWithin)
		}
		if !w.options.Attended {
			return 0, api.Errorf(api.BadRequest, "--confirm-within needs a terminal and table output: daemons cannot write to the Kubernetes API, so this command must stay to roll the change back")
		}
	}
	if r.Token == "" {
		return within, nil
	}
	preview, err := w.previewPlan(ctx, p)
	if err == nil && preview.Token != r.Token {
		err = api.Errorf(api.Conflict, "the preview is out of date because of another change or a new connection; nothing was changed; preview it again")
	}
	return within, err
}

// edits reads the live objects. Deletions follow the other policies, so that no allowed connection is denied in
// between, and modes come last.
func (w *Writer) edits(ctx context.Context, p *plan) ([]edit, error) {
	var edits []edit
	for _, d := range p.puts {
		live, err := w.get(ctx, d.object)
		if err != nil {
			return nil, err
		}
		edits = append(edits, edit{live, applied(live, d.object)})
	}
	for _, live := range p.deletes {
		edits = append(edits, edit{live, nil})
	}
	namespaces, err := w.namespaceEdits(ctx, p.labels)
	return append(edits, namespaces...), err
}

// withMessage records the reason for a change on its policies, or removes the reason for an earlier change.
func withMessage(edits []edit, message string) []edit {
	for _, e := range edits {
		switch {
		case e.after == nil || e.after.Kind == "Namespace":
		case message != "":
			metav1.SetMetaDataAnnotation(&e.after.ObjectMeta, changeCause, message)
		case e.before != nil && e.before.Annotations[changeCause] == e.after.Annotations[changeCause]:
			delete(e.after.Annotations, changeCause)
		}
	}
	return edits
}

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

// clearOverrides removes the modes set by command that would override new labels.
func (w *Writer) clearOverrides(ctx context.Context, r api.ApplyRequest, services []string) (api.ApplyResult, error) {
	if len(services) == 0 {
		return api.ApplyResult{}, nil
	}
	return w.daemon.Apply(ctx, api.ApplyRequest{Mode: api.ModeDefault, Services: services, Message: r.Message, ConfirmWithin: r.ConfirmWithin})
}

// settle waits until the daemon has the change, so that the next command sees it.
func (w *Writer) settle(ctx context.Context, p *plan) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for delay := 25 * time.Millisecond; ; delay *= 2 {
		seen, err := w.hasSeen(ctx, p)
		if api.HasCode(err, api.NotReady) {
			return err
		}
		if seen && ctx.Err() == nil { // includes the error for a deleted policy
			return nil
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return fmt.Errorf("the daemon has not received it within %v; see: kubectl bulkhead status", settleTime)
		}
	}
}

// hasSeen reports whether the objects of a plan would make no difference to the daemon.
func (w *Writer) hasSeen(ctx context.Context, p *plan) (bool, error) {
	var without api.Preview
	with, err := w.previewPlan(ctx, p)
	if err == nil && len(p.overrides) > 0 {
		without, err = w.previewPlan(ctx, &plan{overrides: p.overrides})
	}
	return len(with.Created)+len(with.Changed)+len(with.Removed) == 0 && slices.Equal(with.Modes, without.Modes), err
}

// setMode implements PUT on api.PathModes.
func (w *Writer) setMode(ctx context.Context, want api.ServiceMode) (api.ServiceMode, error) {
	r := api.ApplyRequest{Mode: want.Mode, Services: []string{want.Service}, Token: want.Token}
	if isEmergency(r) {
		return w.daemon.SetMode(ctx, want)
	}
	result, err := w.apply(ctx, r)
	if err != nil {
		return api.ServiceMode{}, err
	}
	is := api.ServiceMode{Service: want.Service, Mode: want.Mode}
	rows, _ := w.daemon.Modes(ctx) // the change itself succeeded
	if i := slices.IndexFunc(rows, func(m api.ServiceMode) bool { return m.Service == want.Service }); i >= 0 && want.Service != allServices {
		is = rows[i]
	}
	if is.Mode != want.Mode && want.Mode != api.ModeDefault {
		is.Warnings = append(is.Warnings, fmt.Sprintf("the annotation is %s, but another setting overrides it; see: kubectl bulkhead status", want.Mode))
	}
	is.Warnings = append(is.Warnings, result.Warnings...)
	return is, nil
}

// alertChange implements api.PathAlertChange. A Writer can apply the policies of the Kubernetes API like any others.
func (w *Writer) alertChange(ctx context.Context, r api.AlertChangeRequest) (api.AlertChange, error) {
	change, err := w.daemon.AlertChange(ctx, r)
	change.Files, change.Objects = append(change.Files, change.Objects...), nil
	return change, err
}
