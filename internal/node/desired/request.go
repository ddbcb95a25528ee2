package desired

import (
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// The limits of confirmWithin.
const (
	minConfirm = time.Second
	maxConfirm = 24 * time.Hour
)

// MaxWarnings limits the warnings of one call.
const MaxWarnings = 100

// planRequest computes the plan of a request. The caller holds the change lock.
func (st *State) planRequest(r api.ApplyRequest, preview bool) (p *Plan, err error) {
	if err := checkRequest(&r, preview); err != nil {
		return nil, err
	}
	switch r.Do {
	case api.DoApply:
		p, err = st.planApply(r, preview)
	case api.DoDelete:
		p, err = st.planDelete(r, preview)
	case api.DoPromote:
		p, err = st.planPromote(r)
	case api.DoRollback:
		p, err = st.planRollback(r)
	case api.DoLift:
		p, err = st.planLift()
	default:
		err = api.Errorf(api.BadRequest, "do %q: want nothing, %s, %s, %s or %s", r.Do, api.DoDelete, api.DoPromote, api.DoRollback, api.DoLift)
	}
	if err != nil {
		return nil, err
	}
	p.Message = r.Message
	for _, f := range r.Files {
		if len(p.files) < maxFileNames {
			p.files = append(p.files, f.Name)
		}
	}
	if r.ConfirmWithin != "" {
		if p.confirm, err = parseConfirm(r.ConfirmWithin); err != nil {
			return nil, err
		}
	}
	if err := p.finish(); err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	return p, st.Signing.allow(p)
}

// checkRequest rejects contradictory or empty requests.
func checkRequest(r *api.ApplyRequest, preview bool) error {
	bad := func(format string, args ...any) error { return api.Errorf(api.BadRequest, format, args...) }
	for _, f := range r.Files {
		if len(f.Name) > maxFileName {
			return bad("a file's name of %d bytes, limit %d", len(f.Name), maxFileName)
		}
	}
	switch {
	case !preview && (r.Kubernetes || len(r.ModeLabels) > 0):
		return bad("kubernetes and modeLabels are valid only in a preview; change objects of the Kubernetes API with kubectl")
	case r.Kubernetes && r.Do != api.DoApply && r.Do != api.DoDelete:
		return bad("kubernetes is valid only with apply and delete")
	case len(r.ModeLabels) > 0 && r.Do != api.DoApply:
		return bad("modeLabels are valid only with apply")
	case !goodWait(r.Wait):
		return bad("wait %q: want a duration of up to %v, such as 30s", r.Wait, maxWait)
	case len(r.Message) > MaxMessage:
		return bad("message of %d bytes, limit %d", len(r.Message), MaxMessage)
	case r.Do != api.DoApply && (r.Prune || r.Mode != "" || len(r.Services) > 0):
		return bad("prune, mode and services are valid only with apply")
	case r.Mode != "" && len(r.Services) == 0 && (len(r.Files) == 0 || r.Services != nil):
		return bad("mode %s of no service; name services (* is all), or give files and no services for those that the files select", r.Mode)
	case r.Do != api.DoPromote && (r.After > 0 || r.Now):
		return bad("after and now are valid only with promote")
	case r.After > 0 && r.Now:
		return bad("after cannot be combined with now")
	case r.Do != api.DoRollback && (r.Generation != nil || r.Pending != 0 || r.KeepFiles):
		return bad("generation, pending and keepFiles are valid only with rollback")
	case r.Generation != nil && r.Pending != 0:
		return bad("generation cannot be combined with pending")
	case (r.Do == api.DoApply && !r.Kubernetes || r.Do == api.DoRollback || r.Do == api.DoLift) && len(r.Names) > 0:
		return bad("names are valid only with delete and promote")
	case r.Do != api.DoApply && r.Do != api.DoDelete && len(r.Files) > 0:
		return bad("files are valid only with apply and delete")
	case (r.Do == api.DoDelete || r.Do == api.DoPromote) && len(r.Files)+len(r.Names) == 0:
		return bad("%s requires at least one policy", r.Do)
	}
	return nil
}

func parseConfirm(text string) (time.Duration, error) {
	span, err := time.ParseDuration(text)
	if err != nil || span < minConfirm || span > maxConfirm {
		return 0, api.Errorf(api.BadRequest, "confirmWithin %q: want a duration of %v to %v, such as 60s", text, minConfirm, maxConfirm)
	}
	return span, nil
}

// planApply adds the policies of files, as active policies or as shadows.
func (st *State) planApply(r api.ApplyRequest, preview bool) (*Plan, error) {
	files, orders, err := takeOrders(r.Files)
	if err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	fresh, err := parseFiles(files, r.Shadow)
	if err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	if len(files) > 0 && len(fresh)+len(orders) == 0 {
		return nil, api.Errorf(api.BadRequest, "%s: no policy in it; nothing was changed", fileNames(files))
	}
	p := st.newPlan(CauseApply)
	p.fresh = fresh
	if len(fresh) == 0 && r.Mode != "" {
		p.Cause = CauseMode
	}
	wanted := map[store.PolicyRef]bool{}
	for i := range fresh {
		wanted[store.PolicyRefOf(&fresh[i])] = true
	}
	if r.Kubernetes {
		p.planObjects(&r)
	} else if err := p.planPolicies(&r, wanted, preview); err != nil {
		return nil, err
	}
	if err := st.planModeLabels(p, r.ModeLabels); err != nil {
		return nil, err
	}
	for _, o := range orders {
		if name := serviceOfMode(&o.Order); o.Kind == sign.KindMode && name != AllServices {
			if s, err := identity.ParseService(name); err == nil {
				st.warnUnknownServices(p, o.at+": ", s)
			}
		}
	}
	if err := p.applyOrders(orders, wanted); err != nil {
		return nil, err
	}
	return p, st.planModes(p, r)
}

// planPolicies plans the files of a request as policies that the nodes store.
func (p *Plan) planPolicies(r *api.ApplyRequest, wanted map[store.PolicyRef]bool, preview bool) error {
	for _, f := range p.fresh {
		s := store.PolicyRefOf(&f)
		old, exists := p.Before.ByRef[s]
		switch {
		case exists && old.From == store.SourceKubernetes && preview:
			p.PutObject(f)
			continue
		case exists && old.From != store.SourceAPI:
			return api.Errorf(api.Conflict, "%s: %s is managed by %s; change %s", f.Source, s, SourceName(old.From), changeThere(old.From))
		case exists && state.SameText(old.Text, f.Text):
			p.Result.Unchanged = append(p.Result.Unchanged, s.String())
			continue
		}
		p.Wanted[s] = Policy{Policy: f, From: store.SourceAPI, Applied: p.At}
		p.warn(&f)
	}
	for s, h := range p.Before.ByRef {
		if h.From == store.SourceAPI && !wanted[s] && (r.Prune && p.pruned(s, r, wanted) || p.superseded(s, wanted)) {
			delete(p.Wanted, s)
		}
	}
	return nil
}

// fileNames is for messages.
func fileNames(files []api.File) string {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.Name
	}
	return apirow.FirstNames(names)
}

// pruned reports whether a policy goes because the files do not have it. One whose shadow they have stays.
func (p *Plan) pruned(s store.PolicyRef, r *api.ApplyRequest, wanted map[store.PolicyRef]bool) bool {
	return s.Shadow || !r.Shadow && !wanted[store.PolicyRef{Key: s.Key, Shadow: true}]
}

// superseded reports whether a shadow ends because its active policy is replaced by a different text.
func (p *Plan) superseded(s store.PolicyRef, wanted map[store.PolicyRef]bool) bool {
	now := store.PolicyRef{Key: s.Key}
	before, held := p.Before.ByRef[now]
	return s.Shadow && wanted[now] && !(held && before.Same(p.Wanted[now]))
}

// warn adds warnings about likely mistakes in a policy.
func (p *Plan) warn(f *policy.Policy) {
	say := func(format string, args ...any) {
		if len(p.Result.Warnings) < MaxWarnings {
			p.Result.Warnings = append(p.Result.Warnings, fmt.Sprintf(format, args...))
		}
	}
	for _, w := range f.Warnings {
		say("%s: %s", f.Source, w)
	}
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		for i, r := range f.Rules(dir) {
			if !r.Expires.IsZero() && !r.Expires.After(p.At) {
				say("%s: rule %s[%d] expired at %s and has no effect", f.Source, dir, i, r.Expires.UTC().Format(time.RFC3339))
			}
		}
	}
}

// planModes adds the modes of a request: of the services it names, or of those its files select.
func (st *State) planModes(p *Plan, r api.ApplyRequest) error {
	switch r.Mode {
	case "":
		return nil
	case api.ModeDefault:
		return p.unsetModes(r.Services)
	}
	mode, err := policy.ParseMode(r.Mode)
	if err != nil {
		return api.Errorf(api.BadRequest, "%v", err)
	}
	var services []identity.Service
	if len(r.Services) > 0 {
		if services, err = ParseServices(r.Services); err != nil {
			return err
		}
		st.warnUnknownServices(p, "", services...)
	} else {
		set, err := policy.NewSet(enforced(p.fresh)...)
		if err != nil {
			return api.Errorf(api.BadRequest, "%v", err)
		}
		view := st.index.View()
		services = selected(view, set, st.now())
		switch {
		case len(services) > 0:
		case len(view.Workloads) > 0: // a mistyped label must not change everybody's mode
			p.Result.Warnings = append(p.Result.Warnings, "the files select no known workload: no service's mode was changed")
			return nil
		default: // policies come before the workloads, or again after the state was lost
			p.Result.Warnings = append(p.Result.Warnings, fmt.Sprintf("no workload is known yet: every service gets mode %s", mode))
			services = nil
		}
	}
	p.Modes = p.Modes.With(services, mode)
	if len(p.Modes.Own) > state.MaxModes {
		return api.Errorf(api.BadRequest, "%d services with a mode of their own, limit %d", len(p.Modes.Own), state.MaxModes)
	}
	return nil
}

// planDelete takes policies out: those of files, and those that are named. With r.Shadow only shadows
// go, else a policy goes with its shadow.
func (st *State) planDelete(r api.ApplyRequest, preview bool) (*Plan, error) {
	p := st.newPlan(causeDelete)
	of := func(s store.PolicyRef) bool { return s.Shadow || !r.Shadow }
	none := "not active"
	if r.Shadow {
		none = "no shadow of it"
	}
	keys, err := p.Before.Pick(r.Names, of, none)
	if err != nil {
		return nil, err
	}
	fresh, err := parseFiles(r.Files, r.Shadow)
	if err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	for _, f := range fresh {
		if !slices.ContainsFunc([]store.PolicyRef{{Key: f.Key(), Shadow: false}, {Key: f.Key(), Shadow: true}}, func(s store.PolicyRef) bool { _, held := p.Wanted[s]; return held && of(s) }) {
			return nil, api.Errorf(api.NotFound, "%s: %s: %s; nothing was changed", f.Source, store.PolicyRef{Key: f.Key()}, none)
		}
		keys = append(keys, f.Key())
	}
	for _, key := range keys {
		for _, s := range []store.PolicyRef{{Key: key, Shadow: false}, {Key: key, Shadow: true}} {
			h, held := p.Wanted[s]
			switch {
			case !held || !of(s), r.Kubernetes && h.From != store.SourceKubernetes:
			case h.From != store.SourceAPI && !(preview && h.From == store.SourceKubernetes):
				return nil, api.Errorf(api.Conflict, "%s", where(h, s))
			default:
				delete(p.Wanted, s)
			}
		}
	}
	return p, nil
}

// enforced returns the policies as if none were a shadow.
func enforced(list []policy.Policy) []policy.Policy {
	out := slices.Clone(list)
	for i := range out {
		out[i].Shadow = false
	}
	return out
}

// selected lists the services of the workloads that a policy of the set selects, and of those that ran before: a job
// has its mode before its next run.
func selected(view *identity.View, set *policy.Set, now time.Time) []identity.Service {
	found := map[identity.Service]bool{}
	for _, w := range slices.Concat(view.Workloads, view.Past(now)) {
		if !found[w.Service] && len(set.About(w, policy.Egress))+len(set.About(w, policy.Ingress)) > 0 {
			found[w.Service] = true
		}
	}
	return resolve.SortedServices(found)
}

// maxWait limits how long a call waits for other nodes.
const maxWait = 10 * time.Minute

// goodWait reports whether the wait of a request is empty or a valid duration.
func goodWait(span string) bool {
	d, err := time.ParseDuration(span)
	return span == "" || err == nil && d > 0 && d <= maxWait
}
