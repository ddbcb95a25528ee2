package change

import (
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// apply adds the given policies, and removes those that the request prunes or supersedes.
func (e *Edit) apply(r *api.ApplyRequest, o *Options) error {
	source := state.SourceAPI
	if r.Kubernetes {
		source = state.SourceKubernetes
	}
	for _, n := range r.Names {
		e.DeleteObject(policy.Key(n))
	}
	for _, n := range r.Shadows {
		ref := state.PolicyRef{Key: policy.Key(n), Shadow: true}
		old, exists := e.existing[ref]
		removable := old.From == source || (o.Preview && old.From == state.SourceKubernetes)
		switch {
		case !exists && o.NamedShadows: // the name may lack its suffix, and the object would then stay
			return api.Errorf(api.NotFound, "%s: %s; nothing was changed", ref, notFoundReason(r, o))
		case !exists: // the daemon's API accepts this
			e.warnf("%s does not exist, so it is not deleted", ref)
		case !removable:
			return api.Errorf(api.Conflict, "%s", howToRemove(old.From, ref))
		}
		delete(e.Wanted, ref)
	}

	given := map[state.PolicyRef]bool{}
	for i := range e.Given {
		f := &e.Given[i]
		if err := e.nameShadow(f, o); err != nil {
			return err
		}
		ref := state.PolicyRefOf(f)
		sameObject := r.Kubernetes && given[state.PolicyRef{Key: ref.Key, Shadow: !ref.Shadow}]
		if given[ref] || sameObject {
			return badRequest("%s: %s is defined twice", f.Source, ref)
		}
		given[ref] = true
		old, exists := e.existing[ref]
		previewsObject := o.Preview && old.From == state.SourceKubernetes
		switch {
		case r.Kubernetes || previewsObject:
			e.PutObject(*f)
		case exists && old.From != state.SourceAPI:
			return api.Errorf(api.Conflict, "%s: %s is managed by %s; change %s",
				f.Source, ref, sourceName(old.From), whereToChange(old.From))
		case exists && state.SameText(old.Text, f.Text):
			e.Result.Unchanged = append(e.Result.Unchanged, ref.String())
		default:
			e.put(*f, source)
		}
	}
	for ref, old := range e.existing {
		if old.From != source || given[ref] {
			continue
		}
		superseded := !r.Kubernetes && e.superseded(ref, given)
		if superseded || e.pruned(ref, r, o, given) {
			delete(e.Wanted, ref)
		}
	}
	return nil
}

// put adds a policy, with warnings about likely mistakes in it.
func (e *Edit) put(f policy.Policy, source string) {
	e.Wanted[state.PolicyRefOf(&f)] = state.Policy{Policy: f, From: source, Applied: e.At}
	for _, w := range f.Warnings {
		e.warnf("%s: %s", f.Source, w)
	}
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		for i, r := range f.Rules(dir) {
			if !r.Expires.IsZero() && !r.Expires.After(e.At) {
				e.warnf("%s: rule %s[%d] expired at %s and has no effect", f.Source, dir, i, r.Expires.UTC().Format(time.RFC3339))
			}
		}
	}
}

// pruned reports whether a request removes a policy that is not in its files.
func (e *Edit) pruned(ref state.PolicyRef, r *api.ApplyRequest, o *Options, given map[state.PolicyRef]bool) bool {
	if !r.Prune {
		return false
	}
	// An active policy stays if the request applies only shadows, or if the files have its shadow.
	if !ref.Shadow && (r.Shadow || given[o.shadowOf(ref.Key)]) {
		return false
	}
	return o.Prune == nil || o.Prune(ref, e.Given)
}

// superseded reports whether a shadow ends because its active policy is replaced by a different text.
func (e *Edit) superseded(ref state.PolicyRef, given map[state.PolicyRef]bool) bool {
	active := state.PolicyRef{Key: ref.Key}
	if !ref.Shadow || !given[active] {
		return false
	}
	before, existed := e.existing[active]
	return !existed || !before.Same(e.Wanted[active])
}

// delete removes the given and the named policies with their shadows, or with r.Shadow only the shadows.
func (e *Edit) delete(r *api.ApplyRequest, o *Options) error {
	isCandidate := func(ref state.PolicyRef) bool { return ref.Shadow || !r.Shadow }
	for _, name := range r.Names {
		key := policy.Key(name)
		if !o.NamedShadows { // the name may be incomplete
			keys, err := state.Pick(e.existing, []api.PolicyName{name}, isCandidate, notFoundReason(r, o))
			if err != nil {
				return err
			}
			key = keys[0]
		}
		if err := e.deleteOne(key, "", r, o); err != nil {
			return err
		}
	}
	for _, f := range e.Given {
		if err := e.deleteOne(f.Key(), f.Source+": ", r, o); err != nil {
			return err
		}
	}
	return nil
}

// deleteOne is delete for one policy. position precedes the error for a policy that does not exist.
func (e *Edit) deleteOne(key policy.Key, position string, r *api.ApplyRequest, o *Options) error {
	found := false
	for _, ref := range []state.PolicyRef{{Key: key, Shadow: r.Shadow}, {Key: key, Shadow: true}, o.shadowOf(key)} {
		old, exists := e.existing[ref]
		if !exists {
			continue
		}
		found = true
		isObject := old.From == state.SourceKubernetes
		switch {
		case r.Kubernetes && !isObject: // keep it: the request deletes only objects of the Kubernetes API
		case old.From == state.SourceAPI || (o.Preview && isObject):
			delete(e.Wanted, ref)
		default:
			return api.Errorf(api.Conflict, "%s", howToRemove(old.From, ref))
		}
	}
	if !found {
		return api.Errorf(api.NotFound, "%s%s: %s; nothing was changed", position, key, notFoundReason(r, o))
	}
	return nil
}

// notFoundReason returns the text for a policy that cannot be deleted because it does not exist.
func notFoundReason(r *api.ApplyRequest, o *Options) string {
	switch {
	case o.NamedShadows:
		return "not found in the Kubernetes API"
	case r.Shadow:
		return "no shadow of it"
	}
	return "not active"
}

// sourceName names the source of a policy for messages.
func sourceName(from string) string {
	switch from {
	case state.SourceAPI:
		return "a command on the nodes"
	case state.SourceKubernetes:
		return "the Kubernetes API"
	}
	return from
}

// whereToChange names the place in which a policy of another source is changed.
func whereToChange(from string) string {
	if from == state.SourceKubernetes {
		return "it with kubectl"
	}
	return "that file"
}

// howToRemove explains how to remove a policy of another source.
func howToRemove(from string, ref state.PolicyRef) string {
	if from != state.SourceKubernetes {
		return fmt.Sprintf("%s is managed by %s; remove it there", ref, from)
	}
	command := "kubectl delete " + strings.ToLower(ref.Kind) + " " + ref.Name
	if ref.Kind == policy.KindPolicy {
		command = "kubectl delete policies.bulkhead.dev " + ref.Name
	}
	if ref.Namespace != "" {
		command += " -n " + ref.Namespace
	}
	return fmt.Sprintf("%s is managed by the Kubernetes API; remove it there: %s", ref, command)
}
