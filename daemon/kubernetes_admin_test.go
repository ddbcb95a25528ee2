package daemon

import (
	"errors"
	"net/http"
	"testing"
)

func TestAdminNetworkPolicies(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	server.Refuse("ClusterNetworkPolicy", http.StatusNotFound)
	d := n.start(key, "defaultMode: enforce", "onDeny: Reject", `containerd: ""`, `podman: ""`)
	db, web := n.pod("db-1"), n.pod("web-1")
	for _, p := range []*pod{db, web} {
		server.Apply(t, p.object(p.name))
		d.cni(p.kubelet())
	}
	db.serve(5432)
	for kind, priority := range map[string]string{"AdminNetworkPolicy": "priority: 1,", "BaselineAdminNetworkPolicy": ""} {
		object := "apiVersion: policy.networking.k8s.io/v1alpha1\nkind: " + kind + "\nmetadata: {name: default}\n" +
			"spec: {" + priority + " subject: {namespaces: {}}, ingress: [{action: Deny, from: [{namespaces: {}}]}]}"
		server.Apply(t, object)
		eventually(t, kind+" is enforced", func() error {
			if web.reaches(db.v4, 5432) == nil {
				return errors.New("the connection is allowed")
			}
			return nil
		})
		server.Delete(t, object)
		eventually(t, kind+" is removed", func() error { return web.reaches(db.v4, 5432) })
	}
}
