package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sources of policies. Any other source is the path of a file in policyDir.
const (
	SourceAPI        = "api"        // the API of the daemon
	SourceKubernetes = "kubernetes" // the Kubernetes API
)

// MaxPolicies limits active policies and shadows together.
const MaxPolicies = 20_000

// Policies has the active policies and the shadows at one time, with their sources. It is immutable.
type Policies struct {
	Full     *policy.Set // including expired rules and shadows
	Set      *policy.Set // the active policies
	Shadows  *ShadowSets // nil: no shadows
	ByRef    map[PolicyRef]Policy
	Expiries []Expiry  // of active rules, by time
	Time     time.Time // as of which rules have expired

	lasting *policy.Set // Set once all rules have expired; nil if no rule is still to expire
}

// Policy is a policy with its source.
type Policy struct {
	policy.Policy
	From    string // SourceAPI, SourceKubernetes, or the file of the watched folder
	Applied time.Time
}

// Same reports whether two policies have the same text and source.
func (h Policy) Same(o Policy) bool { return h.From == o.From && SameText(h.Text, o.Text) }

// SameText reports whether two documents are equal, ignoring separators and line endings.
func SameText(a, b string) bool { return a == b || document(a) == document(b) }

func document(text string) string {
	text = strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
	if rest, marked := strings.CutPrefix(text, "---\n"); marked {
		text = strings.TrimSpace(rest)
	}
	return text
}

// NewPolicies compiles policies as of a time.
func NewPolicies(byRef map[PolicyRef]Policy, at time.Time) (*Policies, error) {
	if len(byRef) > MaxPolicies {
		return nil, fmt.Errorf("%d policies, limit %d; nothing was changed", len(byRef), MaxPolicies)
	}
	list := make([]policy.Policy, 0, len(byRef))
	for s, h := range byRef {
		list = append(list, h.of(s))
	}
	full, err := policy.NewSet(list...)
	if err != nil {
		return nil, err
	}
	return (&Policies{Full: full, ByRef: byRef, Expiries: expiries(byRef)}).At(at)
}

// At returns the policies as of another time.
func (snap *Policies) At(at time.Time) (*Policies, error) {
	next := &Policies{Full: snap.Full, Set: snap.Full.At(at), ByRef: snap.ByRef, Expiries: snap.Expiries, Time: at}
	if n := len(snap.Expiries); snap.Ended(at) < n {
		next.lasting = snap.Full.At(snap.Expiries[n-1].At)
	}
	var err error
	next.Shadows, err = newShadowSets(next)
	return next, err
}

// Promoted returns the set in which the given shadows replace the active policies.
func (snap *Policies) Promoted(of ...PolicyRef) *policy.Set {
	keys := make([]policy.Key, 0, len(of))
	for _, s := range of {
		keys = append(keys, s.Key)
	}
	return snap.Full.Promoted(keys...).At(snap.Time)
}

// Refs lists the active policies and the shadows, sorted.
func (snap *Policies) Refs() []PolicyRef {
	return slices.SortedFunc(maps.Keys(snap.ByRef), ComparePolicyRefs)
}

// Selects lists the services that each policy selects: running ones, or else recent ones.
func (snap *Policies) Selects(view *identity.View, now time.Time) map[PolicyRef]map[identity.Service]bool {
	out := snap.selectsOf(view.Workloads)
	for s, past := range snap.selectsOf(view.Past(now)) {
		if out[s] == nil {
			out[s] = past
		}
	}
	return out
}

// selectsOf lists the services of the given workloads that each policy selects.
func (snap *Policies) selectsOf(workloads []*identity.Workload) map[PolicyRef]map[identity.Service]bool {
	out := map[PolicyRef]map[identity.Service]bool{}
	for _, w := range workloads {
		for _, ref := range snap.Selecting(w) {
			if out[ref] == nil {
				out[ref] = map[identity.Service]bool{}
			}
			out[ref][w.Service] = true
		}
	}
	return out
}

// Selecting lists the active policies and the shadows that select a workload, once for each direction.
func (snap *Policies) Selecting(w *identity.Workload) (out []PolicyRef) {
	for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
		for _, p := range snap.Set.About(w, dir) {
			out = append(out, PolicyRef{Key: p.Key()})
		}
		if snap.Shadows != nil {
			out = append(out, snap.Shadows.Selecting(w, dir)...)
		}
	}
	return out
}

// MatchesName reports whether a name in a request means a policy.
func MatchesName(s PolicyRef, n api.PolicyName) bool {
	return s.Name == n.Name && (n.Namespace == "" || s.Namespace == n.Namespace) && (n.Kind == "" || strings.EqualFold(s.Kind, n.Kind))
}

// Pick resolves each name to exactly one key among the references that only accepts. none is the error text for no
// match.
func (snap *Policies) Pick(names []api.PolicyName, only func(PolicyRef) bool, none string) ([]policy.Key, error) {
	var out []policy.Key
	for _, n := range names {
		text := cmp.Or(n.Kind, "policy") + " " + strings.TrimPrefix(n.Namespace+"/"+n.Name, "/")
		if n.Name == "" {
			return nil, api.Errorf(api.BadRequest, "policy without a name; want [KIND/][NAMESPACE/]NAME")
		}
		var found []policy.Key
		for _, s := range snap.Refs() {
			if MatchesName(s, n) && only(s) && (len(found) == 0 || found[len(found)-1] != s.Key) {
				found = append(found, s.Key)
			}
		}
		switch len(found) {
		case 0:
			return nil, api.Errorf(api.NotFound, "%s: %s", text, none)
		case 1:
			out = append(out, found[0])
		default:
			return nil, api.Errorf(api.BadRequest, "%s: %s and %s both match; specify kind and namespace", text, PolicyRef{Key: found[0]}, PolicyRef{Key: found[1]})
		}
	}
	return out, nil
}
