package daemon

import (
	"errors"
	"testing"
)

// A change of an AddressGroup in the API changes the rules of the policies that use it.
func TestGlobalPolicyWithAddressGroup(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	d := n.start(key, "defaultMode: enforce", "onDeny: Reject", `containerd: ""`, `podman: ""`)
	db, web := n.pod("db-1"), n.pod("web-1")
	for _, p := range []*pod{db, web} {
		server.Apply(t, p.object(p.name))
		d.cni(p.kubelet())
	}
	db.serve(5432)
	for _, step := range []struct {
		kind, spec string
		allowed    bool
	}{
		{"GlobalPolicy", "{namespaceSelector: {}, ingress: [{from: [{addressGroup: a}]}]}", false},
		{"AddressGroup", "{cidrs: [0.0.0.0/0]}", true},
		{"AddressGroup", "{cidrs: [198.51.100.0/24]}", false},
		{"GlobalPolicy", "{namespaceSelector: {}, ingress: [{from: [{sameNamespace: true}]}]}", true},
	} {
		server.Apply(t, "apiVersion: bulkhead.dev/v1alpha1\nkind: "+step.kind+"\nmetadata: {name: a}\nspec: "+step.spec)
		eventually(t, step.spec+" is enforced", func() error {
			if (web.reaches(db.v4, 5432) == nil) != step.allowed {
				return errors.New("the verdict has not changed")
			}
			return nil
		})
	}
}
