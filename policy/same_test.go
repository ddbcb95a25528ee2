package policy

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestSameFor(t *testing.T) {
	namespaced := func(namespace, name, app string) string {
		return fmt.Sprintf("---\n{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: %s},"+
			" spec: {podSelector: {matchLabels: {app: %s}}, policyTypes: [Ingress]}}\n", name, namespace, app)
	}
	global := func(app string) string {
		return "---\n{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: all}," +
			" spec: {namespaceSelector: {}, podSelector: {matchLabels: {app: " + app + "}}, policyTypes: [Egress]}}\n"
	}
	before := setOf(t, namespaced("shop", "b", "db")+namespaced("shop", "m", "web")+namespaced("shop", "y", "db"))
	web := &identity.Workload{Namespace: "shop", Labels: identity.Labels{"app": "web"}}

	for _, tt := range []struct {
		name, applied string
		want          bool
	}{
		{"a policy of another service", namespaced("shop", "a", "db"), true},
		{"some on both sides of its own", namespaced("shop", "a", "db") + namespaced("shop", "z", "db"), true},
		{"another namespace", namespaced("blog", "m", "web"), true},
		{"a global policy of another service", global("db"), true},
		{"a first policy", namespaced("shop", "a", "web"), false},
		{"a last policy", namespaced("shop", "z", "web"), false},
		{"one between others", namespaced("shop", "a", "db") + namespaced("shop", "n", "web") + namespaced("shop", "z", "db"), false},
		{"its policy selects another service", namespaced("shop", "m", "db"), false},
		{"a global policy", global("web"), false},
	} {
		after, err := before.With(parsed(t, tt.applied)...)
		if err != nil {
			t.Fatal(err)
		}
		if added, reverted := after.SameFor(before, web), before.SameFor(after, web); added != tt.want || reverted != tt.want {
			t.Errorf("%s: got %t, and %t in reverse; want %t", tt.name, added, reverted, tt.want)
		}
	}
}
