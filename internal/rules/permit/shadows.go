package permit

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The annotations of a shadow that tries an edit. They are all that a later run knows about that edit.
const (
	narrowsAnnotation = "bulkhead.dev/narrows"    // the version of the active policy that the shadow was made from
	removesAnnotation = "bulkhead.dev/removes"    // the active policy is to be deleted
	groupAnnotation   = "bulkhead.dev/tried-with" // the number of shadows that depend on each other, and their digest
)

// Tried describes a shadow that [Shadows] has made. It is zero for any other policy.
type Tried struct {
	Group   string // equal for the shadows that must be promoted together
	Removes bool   // the promotion deletes the policy
	version string
}

// TriedBy reads the annotations of a shadow.
func TriedBy(p *policy.Policy) Tried {
	return Tried{p.Annotations[groupAnnotation], p.Annotations[removesAnnotation] != "", p.Annotations[narrowsAnnotation]}
}

// IsComplete reports whether the group has n shadows. On a host, applying a policy deletes its shadow.
func (t Tried) IsComplete(n int) bool { return strings.HasPrefix(t.Group, fmt.Sprint(n, "/")) }

// StartsFrom reports whether the shadow was made from a version of the active policy, which may be nil.
func (t Tried) StartsFrom(p *policy.Policy) bool { return t.version == versionOf(p) }

func versionOf(p *policy.Policy) string {
	var spec []byte
	if p != nil {
		spec, _ = policy.MarshalShort(policy.Policy{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name, Spec: p.Spec}) // it is valid
	}
	return fmt.Sprintf("sha256-%.8x", sha256.Sum256(spec))
}

// Shadows returns, for each of some edits that depend on each other, the policy that tries it as a shadow. They have no
// metadata of other tools, which would take them for their objects.
func Shadows(edits []api.PolicyText) (texts []string, err error) {
	group := fmt.Sprintf("%d/%.8x", len(edits), sha256.Sum256(fmt.Append(nil, edits)))
	for _, e := range edits {
		text := cmp.Or(e.After, e.Before)
		p, err := policytext.Parse(text)
		if err != nil {
			return nil, err
		}
		var before *policy.Policy
		if list, _ := policy.Parse(e.Name, []byte(e.Before)); len(list) == 1 { // without comments, which a version ignores
			before = &list[0]
		}

		p.Labels = nil
		p.Annotations = labels.Merge(policytext.Settings(p), labels.Set{narrowsAnnotation: versionOf(before), groupAnnotation: group})
		if e.After == "" {
			p.Annotations[removesAnnotation] = "true"
			policytext.SetRules(p, policy.Ingress, nil)
			policytext.SetRules(p, policy.Egress, nil)
		}
		if text, err = policytext.Rewrite(text, *p); err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// promote gives a policy the rules, answers and reasons of its shadow. An active one keeps its layout and other metadata.
func (r *rework) promote(x api.Promotion) error {
	key := policy.Key(x.PolicyName)
	shadow := r.shadowOf(key)
	if shadow == nil {
		return fmt.Errorf("the shadow of %s: %w", key, policytext.ErrNotFound)
	}
	if TriedBy(shadow).Removes {
		return r.delete(x.PolicyName)
	}

	tried := withComments(shadow)
	next := *cmp.Or(r.find(key), shadow)
	next.Name = key.Name
	next.Shadow = false
	next.Spec = tried.Spec

	answers := proposal.Recorded(&next)
	maps.DeleteFunc(answers, func(_, choice string) bool { return choice == proposal.Keep }) // the shadow has those that still apply
	maps.Copy(answers, proposal.Recorded(shadow))
	next.Annotations = withAnswers(next.Annotations, answers, key.Namespace)
	for _, name := range []string{policy.ModeAnnotation, narrowsAnnotation, groupAnnotation} {
		delete(next.Annotations, name)
	}
	reasons.Of(shadow).Annotate(&next)

	// The active policies may have changed since the shadow was generated.
	r.withholdEnforced(&next, x.Generated)
	return r.put(next)
}
