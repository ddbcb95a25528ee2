package state

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PolicyRef identifies a policy. An active policy and its shadow share a key.
type PolicyRef struct {
	policy.Key
	Shadow bool
}

// PolicyRefOf returns the reference of a policy.
func PolicyRefOf(p *policy.Policy) PolicyRef { return PolicyRef{p.Key(), p.Shadow} }

// String returns "Policy shop/cart", "ClusterNetworkPolicy admins", "Policy shop/cart (shadow)".
func (ref PolicyRef) String() string {
	if ref.Shadow {
		return ref.Key.String() + shadowMark
	}
	return ref.Key.String()
}

const (
	shadowMark   = " (shadow)"
	shadowSuffix = "/shadow"
)

// StoreKey returns the key of the policy in the store: "kind/namespace/name", followed by "/shadow" for a shadow. The
// namespace of a cluster-wide policy is empty. Kubernetes names contain no slash.
func (ref PolicyRef) StoreKey() string {
	key := ref.Kind + "/" + ref.Namespace + "/" + ref.Name
	if ref.Shadow {
		key += shadowSuffix
	}
	return key
}

// ParsePolicyRef parses the result of StoreKey.
func ParsePolicyRef(key string) (PolicyRef, error) {
	parts := strings.Split(key, "/")
	shadow := len(parts) == 4 && "/"+parts[3] == shadowSuffix
	complete := len(parts) == 3 || shadow
	if !complete || parts[0] == "" || parts[2] == "" {
		return PolicyRef{}, fmt.Errorf("key %q: want kind/namespace/name", key)
	}
	return PolicyRef{policy.Key{Kind: parts[0], Namespace: parts[1], Name: parts[2]}, shadow}, nil
}

// ComparePolicyRefs orders by namespace, name and kind. An active policy precedes its shadow.
func ComparePolicyRefs(a, b PolicyRef) int {
	return cmp.Or(
		cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name),
		cmp.Compare(a.Kind, b.Kind),
		ordered.CompareBool(a.Shadow, b.Shadow),
	)
}

// ParseStored parses a stored text, which must contain exactly the policy ref.
func ParseStored(ref PolicyRef, file, text string) (policy.Policy, error) {
	list, err := policy.Parse(file, []byte(text))
	if err == nil && (len(list) != 1 || list[0].Key() != ref.Key) {
		err = fmt.Errorf("contains %d policies, want one of that name", len(list))
	}
	if err != nil {
		return policy.Policy{}, fmt.Errorf("%s: %w", ref.StoreKey(), err)
	}
	list[0].Source = file
	list[0].Shadow = ref.Shadow
	return list[0], nil
}

// ReplacedBy returns the key of the policy that a shadow stands for because its name has [policy.ShadowSuffix], or else the
// shadow's own key and false. An address group keeps its name, because other policies refer to it.
func ReplacedBy(shadow policy.Key) (active policy.Key, hasSuffix bool) {
	active = shadow
	if shadow.Kind != policy.KindAddressGroup {
		active.Name, hasSuffix = strings.CutSuffix(shadow.Name, policy.ShadowSuffix)
	}
	return active, hasSuffix
}
