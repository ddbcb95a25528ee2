package desired

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPolicies limits active policies and shadows together.
const maxPolicies = 20_000

// Policies has the active policies and the shadows at one time, with their sources. It is immutable.
type Policies struct {
	Full    *policy.Set // with what has expired, and the shadows
	Set     *policy.Set // what holds
	Shadows *shadowSets // nil: no shadows
	ByRef   map[store.PolicyRef]Policy
	ends    []expiry // of active rules, by time
	at      time.Time
}

// Policy is a policy with its source.
type Policy struct {
	policy.Policy
	From    string // SourceAPI, SourceKubernetes, or the file of the watched folder
	Applied time.Time
}

// same reports whether two policies have the same text and source.
func (h Policy) same(o Policy) bool { return h.From == o.From && SameText(h.Text, o.Text) }

// SameText reports whether two documents are equal, ignoring separators and line endings.
func SameText(a, b string) bool { return a == b || document(a) == document(b) }

func document(text string) string {
	text = strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
	if rest, marked := strings.CutPrefix(text, "---\n"); marked {
		text = strings.TrimSpace(rest)
	}
	return text
}

// newPolicies compiles policies as of a time.
func newPolicies(held map[store.PolicyRef]Policy, at time.Time) (*Policies, error) {
	if len(held) > maxPolicies {
		return nil, fmt.Errorf("%d policies, limit %d; nothing was changed", len(held), maxPolicies)
	}
	list := make([]policy.Policy, 0, len(held))
	for s, h := range held {
		list = append(list, h.of(s))
	}
	full, err := policy.NewSet(list...)
	if err != nil {
		return nil, err
	}
	return (&Policies{Full: full, ByRef: held, ends: expiries(held)}).as(at)
}

// with returns the policies after changes whose result is held. Unchanged policies are shared, so that compilers can
// skip them.
func (snap *Policies) with(held map[store.PolicyRef]Policy, changes []policyRefChange, at time.Time) (*Policies, error) {
	if len(held) > maxPolicies {
		return nil, fmt.Errorf("%d policies, limit %d; nothing was changed", len(held), maxPolicies)
	}
	var gone []policy.Key
	var fresh []policy.Policy
	for _, x := range changes {
		if x.After == nil {
			gone = append(gone, x.Key)
		} else {
			fresh = append(fresh, x.After.of(x.PolicyRef))
		}
	}
	for _, key := range gone { // goes with its shadow, or the other way round: who of them stays comes again
		for _, s := range []store.PolicyRef{{Key: key, Shadow: false}, {Key: key, Shadow: true}} {
			h, stays := held[s]
			if stays && !slices.ContainsFunc(changes, func(x policyRefChange) bool { return x.PolicyRef == s }) {
				fresh = append(fresh, h.of(s))
			}
		}
	}
	full, err := snap.Full.Without(gone...).With(fresh...)
	if err != nil {
		return nil, err
	}
	return (&Policies{Full: full, ByRef: held, ends: expiries(held)}).as(at)
}

// of is the policy as it stands in a policy ref.
func (h Policy) of(s store.PolicyRef) policy.Policy {
	h.Policy.Shadow = s.Shadow
	return h.Policy
}

// as is the policy snapshot at another time.
func (snap *Policies) as(at time.Time) (*Policies, error) {
	next := &Policies{Full: snap.Full, Set: snap.Full.At(at), ByRef: snap.ByRef, ends: snap.ends, at: at}
	var err error
	next.Shadows, err = newShadowSets(next)
	return next, err
}

// Promoted returns the set in which the given shadows replace the active policies.
func (snap *Policies) Promoted(of ...store.PolicyRef) *policy.Set {
	keys := make([]policy.Key, 0, len(of))
	for _, s := range of {
		keys = append(keys, s.Key)
	}
	return snap.Full.Promoted(keys...).At(snap.at)
}

// Refs lists what is held, sorted.
func (snap *Policies) Refs() []store.PolicyRef {
	return slices.SortedFunc(maps.Keys(snap.ByRef), store.ComparePolicyRefs)
}

// Selects lists the services that each policy selects: running ones, or else recent ones.
func (snap *Policies) Selects(view *identity.View, now time.Time) map[store.PolicyRef]map[identity.Service]bool {
	out := snap.selectsOf(view.Workloads)
	for s, past := range snap.selectsOf(view.Past(now)) {
		if out[s] == nil {
			out[s] = past
		}
	}
	return out
}

// selectsOf goes once over the workloads.
func (snap *Policies) selectsOf(workloads []*identity.Workload) map[store.PolicyRef]map[identity.Service]bool {
	out := map[store.PolicyRef]map[identity.Service]bool{}
	note := func(s store.PolicyRef, w *identity.Workload) {
		if out[s] == nil {
			out[s] = map[identity.Service]bool{}
		}
		out[s][w.Service] = true
	}
	for _, w := range workloads {
		for _, dir := range []policy.Direction{policy.Egress, policy.Ingress} {
			for _, p := range snap.Set.About(w, dir) {
				note(store.PolicyRef{Key: p.Key()}, w)
			}
			if snap.Shadows != nil {
				for _, s := range snap.Shadows.Selecting(w, dir) {
					note(s, w)
				}
			}
		}
	}
	return out
}

// matchesName reports whether a name that a caller gave means this policy ref's policy.
func matchesName(s store.PolicyRef, n api.PolicyName) bool {
	return s.Name == n.Name && (n.Namespace == "" || s.Namespace == n.Namespace) && (n.Kind == "" || strings.EqualFold(s.Kind, n.Kind))
}

// pick resolves each name to exactly one key among the references that only accepts. none is the error text for no
// match.
func (snap *Policies) pick(names []api.PolicyName, only func(store.PolicyRef) bool, none string) ([]policy.Key, error) {
	var out []policy.Key
	for _, n := range names {
		text := cmp.Or(n.Kind, "policy") + " " + strings.TrimPrefix(n.Namespace+"/"+n.Name, "/")
		if n.Name == "" {
			return nil, api.Errorf(api.BadRequest, "policy without a name; want [KIND/][NAMESPACE/]NAME")
		}
		var found []policy.Key
		for _, s := range snap.Refs() {
			if matchesName(s, n) && only(s) && (len(found) == 0 || found[len(found)-1] != s.Key) {
				found = append(found, s.Key)
			}
		}
		switch len(found) {
		case 0:
			return nil, api.Errorf(api.NotFound, "%s: %s", text, none)
		case 1:
			out = append(out, found[0])
		default:
			return nil, api.Errorf(api.BadRequest, "%s: %s and %s both match; specify kind and namespace", text, store.PolicyRef{Key: found[0]}, store.PolicyRef{Key: found[1]})
		}
	}
	return out, nil
}
