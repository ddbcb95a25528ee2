package change

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Limits of a request.
const (
	MaxMessage  = 1000 // bytes
	maxFileName = 4096 // bytes; PATH_MAX of linux/limits.h
	maxWait     = 10 * time.Minute
	minConfirm  = time.Second
	MaxConfirm  = 24 * time.Hour
)

// Options describe where a request is planned.
type Options struct {
	// Preview accepts changes to objects of the Kubernetes API in a request that does not set Kubernetes.
	Preview bool
	// NamedShadows means that the shadow of the object NAME is the object NAME.shadow, as for the plugin's commands.
	// Otherwise objects are put and deleted exactly as named.
	NamedShadows bool
	// Prune limits the policies that a request with Prune removes. If it is nil, any policy from the same
	// source as the request may be removed.
	Prune Scope
	// Services returns the known services, for warnings about mistyped names. It may be nil.
	Services func() (map[identity.Service]bool, []*identity.Remembered)
	// SignedModes refuses labels that are weaker than the configured mode, because a label cannot be signed.
	SignedModes bool
	// Probe means that the plan only shows whether an undo works, so it tries no further undo for its messages.
	Probe bool
}

// Scope reports whether a policy may be pruned by a request with the given policies.
type Scope func(ref state.PolicyRef, given []policy.Policy) bool

// LikeGiven is the scope that limits pruning to the combinations of kind and namespace that occur in the request.
func LikeGiven(ref state.PolicyRef, given []policy.Policy) bool {
	return slices.ContainsFunc(given, func(f policy.Policy) bool { return f.Kind == ref.Kind && f.Namespace == ref.Namespace })
}

// InNamespace returns the scope that limits pruning to a namespace. The scope has no limit if namespace is empty, or if
// the request has a policy outside the namespace.
func InNamespace(namespace string) Scope {
	return func(ref state.PolicyRef, given []policy.Policy) bool {
		outside := func(f policy.Policy) bool { return f.Namespace != namespace }
		return namespace == "" || ref.Namespace == namespace || slices.ContainsFunc(given, outside)
	}
}

// Request adds an apply, a delete or a promotion to the plan. Rollbacks need a policy history, and the evidence for a
// promotion needs the nodes, so both are up to the caller. Errors are of type *api.Error.
func (p *Plan) Request(r *api.ApplyRequest, o Options) error {
	if err := p.editPolicies(r, &o); err != nil {
		return err
	}
	if r.Do == api.DoApply {
		return p.setModes(r, &o)
	}
	return nil
}

// Check rejects contradictory or empty requests.
func Check(r *api.ApplyRequest, preview bool) error {
	for _, f := range r.Files {
		if len(f.Name) > maxFileName {
			return badRequest("a file's name of %d bytes, limit %d", len(f.Name), maxFileName)
		}
	}
	applies := r.Do == api.DoApply
	takesFiles := applies || r.Do == api.DoDelete
	rejectsNames := (applies && !r.Kubernetes) ||
		r.Do == api.DoRollback || r.Do == api.DoUndo || r.Do == api.DoLift || r.Do == api.DoMerge
	selectsByFiles := len(r.Files) > 0 && r.Services == nil
	switch {
	case !preview && (r.Kubernetes || len(r.ModeLabels) > 0):
		return badRequest("kubernetes and modeLabels are valid only in a preview; change objects of the Kubernetes API with kubectl")
	case r.Kubernetes && !takesFiles:
		return badRequest("kubernetes is valid only with apply and delete")
	case len(r.ModeLabels) > 0 && !applies:
		return badRequest("modeLabels are valid only with apply")
	case len(r.Edits) > 0 && (!applies || r.Shadow || r.Prune):
		return badRequest("edits are valid only with apply, and without shadow and prune")
	case !validWait(r.Wait):
		return badRequest("wait %q: want a duration of up to %v, such as 30s", r.Wait, maxWait)
	case len(r.Message) > MaxMessage:
		return badRequest("message of %d bytes, limit %d", len(r.Message), MaxMessage)
	case !applies && (r.Prune || r.Mode != "" || len(r.Services) > 0):
		return badRequest("prune, mode and services are valid only with apply")
	case r.Mode != "" && len(r.Services) == 0 && !selectsByFiles:
		return badRequest("mode %s of no service; name services (* is all), "+
			"or give files and no services for those that the files select", r.Mode)
	case r.Do != api.DoPromote && (r.After > 0 || r.Now):
		return badRequest("after and now are valid only with promote")
	case r.After > 0 && r.Now:
		return badRequest("after cannot be combined with now")
	case r.Do != api.DoRollback && (r.Generation != nil || r.Pending != 0 || r.KeepFiles):
		return badRequest("generation, pending and keepFiles are valid only with rollback")
	case r.Do != api.DoUndo && r.Change != 0:
		return badRequest("change is valid only with undo")
	case !applies && (r.Decides || r.Decisions != nil || len(r.Shadows) > 0):
		return badRequest("decides, decisions and shadows are valid only with apply")
	case r.Generation != nil && r.Pending != 0:
		return badRequest("generation cannot be combined with pending")
	case rejectsNames && len(r.Names) > 0:
		return badRequest("names are valid only with delete and promote")
	case !takesFiles && len(r.Files) > 0:
		return badRequest("files are valid only with apply and delete")
	case (r.Do == api.DoDelete || r.Do == api.DoPromote) && len(r.Files)+len(r.Names) == 0:
		return badRequest("%s requires at least one policy", r.Do)
	}
	return nil
}

// ConfirmWithin returns the time in which a request must be confirmed, or 0.
func ConfirmWithin(r *api.ApplyRequest) (time.Duration, error) {
	if r.ConfirmWithin == "" {
		return 0, nil
	}
	span, err := time.ParseDuration(r.ConfirmWithin)
	if err != nil || span < minConfirm || span > MaxConfirm {
		return 0, badRequest("confirmWithin %q: want a duration of %v to %v, such as 60s", r.ConfirmWithin, minConfirm, MaxConfirm)
	}
	return span, nil
}

// validWait reports whether the wait of a request is empty or a valid duration.
func validWait(span string) bool {
	if span == "" {
		return true
	}
	d, err := time.ParseDuration(span)
	return err == nil && d > 0 && d <= maxWait
}
