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
	Time     time.Time // rules that expire at or before this time are left out of Set

	permanent *policy.Set // what Set becomes after the last expiry; nil if no expiry lies ahead
	carriers  *carriers   // the policies of Set that carry a mode
}

// Policy is a policy with its source.
type Policy struct {
	policy.Policy
	From    string // SourceAPI, SourceKubernetes, or the file of the watched folder
	Applied time.Time
}

// Same reports whether two policies have the same text and source.
func (p Policy) Same(o Policy) bool { return p.From == o.From && SameText(p.Text, o.Text) }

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
	for ref, p := range byRef {
		list = append(list, p.storedAs(ref))
	}
	full, err := policy.NewSet(list...)
	if err != nil {
		return nil, err
	}
	snap := &Policies{Full: full, ByRef: byRef, Expiries: expiries(byRef)}
	return snap.At(at)
}

// At returns the policies as of another time.
func (snap *Policies) At(at time.Time) (*Policies, error) {
	next := &Policies{Full: snap.Full, Set: snap.Full.At(at), ByRef: snap.ByRef, Expiries: snap.Expiries, Time: at}
	if n := len(snap.Expiries); snap.Ended(at) < n {
		next.permanent = snap.Full.At(snap.Expiries[n-1].At)
	}
	next.carriers = newCarriers(next.Set)
	if next.carriers.equal(snap.carriers) {
		next.carriers = snap.carriers // so that Modes.Under changes nothing
	}
	var err error
	next.Shadows, err = newShadowSets(next)
	return next, err
}

// Promoted returns the set in which the given shadows replace the active policies.
func (snap *Policies) Promoted(shadows ...PolicyRef) *policy.Set {
	keys := make([]policy.Key, 0, len(shadows))
	for _, ref := range shadows {
		keys = append(keys, ref.Key)
	}
	return snap.Full.Promoted(keys...).At(snap.Time)
}

// Refs lists the active policies and the shadows, sorted.
func (snap *Policies) Refs() []PolicyRef {
	return slices.SortedFunc(maps.Keys(snap.ByRef), ComparePolicyRefs)
}

// Selects lists the services that each policy selects: running ones, or else recent ones.
func (snap *Policies) Selects(view *identity.View, now time.Time) map[PolicyRef]map[identity.Service]bool {
	selects, _ := snap.selection(view, now)
	return selects
}

// selection is like [Policies.Selects], and also returns the recent services that it leaves out.
func (snap *Policies) selection(view *identity.View, now time.Time) (selects, stopped map[PolicyRef]map[identity.Service]bool) {
	selects, stopped = snap.selectsOf(view.Workloads), snap.selectsOf(view.Past(now))
	for ref, past := range stopped {
		if selects[ref] == nil {
			selects[ref] = past
			delete(stopped, ref)
		}
	}
	return selects, stopped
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

// Selecting lists the active policies and the shadows that select a workload.
func (snap *Policies) Selecting(w *identity.Workload) (out []PolicyRef) {
	for _, p := range snap.Set.Applying(w) {
		out = append(out, PolicyRef{Key: p.Key()})
	}
	if snap.carriers != nil { // a policy may set nothing but a mode
		snap.carriers.eachCandidate(w, func(c *carrier) {
			if ref := (PolicyRef{Key: c.key}); !slices.Contains(out, ref) && c.selects(w) {
				out = append(out, ref)
			}
		})
	}
	if snap.Shadows != nil {
		for _, p := range snap.Shadows.only.Applying(w) {
			out = append(out, PolicyRef{Key: p.Key(), Shadow: true})
		}
	}
	return out
}

// MatchesName reports whether a name in a request means a policy.
func MatchesName(ref PolicyRef, n api.PolicyName) bool {
	namespaceMatches := n.Namespace == "" || ref.Namespace == n.Namespace
	kindMatches := n.Kind == "" || strings.EqualFold(ref.Kind, n.Kind)
	return ref.Name == n.Name && namespaceMatches && kindMatches
}

// Pick resolves each name to exactly one key among the references for which isCandidate is true. notFound is the error
// text for a name without a match.
func Pick(byRef map[PolicyRef]Policy, names []api.PolicyName, isCandidate func(PolicyRef) bool, notFound string) ([]policy.Key, error) {
	refs := slices.SortedFunc(maps.Keys(byRef), ComparePolicyRefs)
	var out []policy.Key
	for _, n := range names {
		if n.Name == "" {
			return nil, api.Errorf(api.BadRequest, "policy without a name; want [KIND/][NAMESPACE/]NAME")
		}
		var matches []policy.Key
		for _, ref := range refs {
			if MatchesName(ref, n) && isCandidate(ref) {
				matches = append(matches, ref.Key)
			}
		}
		matches = slices.Compact(matches) // a policy and its shadow have the same key
		text := cmp.Or(n.Kind, "policy") + " " + strings.TrimPrefix(n.Namespace+"/"+n.Name, "/")
		switch len(matches) {
		case 0:
			return nil, api.Errorf(api.NotFound, "%s: %s", text, notFound)
		case 1:
			out = append(out, matches[0])
		default:
			return nil, api.Errorf(api.BadRequest, "%s: %s and %s both match; specify kind and namespace", text, matches[0], matches[1])
		}
	}
	return out, nil
}
