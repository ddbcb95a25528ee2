package store

import (
	"testing"
)

// TestPolicyRefs: a policy's key in the store is read back, also of what has no namespace.
func TestPolicyRefs(t *testing.T) {
	for key, name := range map[string]string{
		"Policy/shop/cart":                    "Policy shop/cart",
		"Policy/shop/cart/shadow":             "Policy shop/cart (shadow)",
		"ClusterNetworkPolicy//a":             "ClusterNetworkPolicy a",
		"NetworkPolicy/shadow/shadow":         "NetworkPolicy shadow/shadow",
		"ClusterNetworkPolicy//shadow/shadow": "ClusterNetworkPolicy shadow (shadow)",
	} {
		s, err := ParsePolicyRef(key)
		if err != nil || s.StoreKey() != key || s.String() != name {
			t.Errorf("%q: %q %q, %v; want %q", key, s.StoreKey(), s, err, name)
		}
	}
	for _, key := range []string{"", "Policy", "Policy/shop", "Policy/shop/", "//x", "a/b/c/d"} {
		if s, err := ParsePolicyRef(key); err == nil {
			t.Errorf("%q is read as %v", key, s)
		}
	}
}
