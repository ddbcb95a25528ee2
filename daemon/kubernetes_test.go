package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// apiServer is an API server for the pods of a node.
type apiServer struct {
	livetest.Server
	n *node
}

// serveAPI starts an API server in the node's namespace.
func (n *node) serveAPI() (*apiServer, string) {
	n.t.Helper()
	s := &apiServer{n: n}
	url := s.listen()
	s.Apply(n.t, "apiVersion: v1\nkind: Node\nmetadata: {name: "+n.name+"}")
	return s, fmt.Sprintf("kubernetes: {kubeconfig: %s}", livetest.Kubeconfig(n.t, url))
}

// listen starts the server, or starts it again where it was.
func (s *apiServer) listen() (url string) {
	s.n.t.Helper()
	var l net.Listener
	s.n.must(in(s.n.ns, func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:6443"); return err }))
	return s.Start(s.n.t, l)
}

// object is a pod as the API has it when the kubelet starts it: without addresses.
func (p *pod) object(label string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: shop, uid: %s, labels: {app: %s}}\nspec: {nodeName: %s}\nstatus: {phase: Pending}",
		p.name, p.id, label, p.n.name)
}

// kubelet is the ADD of a pod as a runtime of Kubernetes asks for it: it brings no labels.
func (p *pod) kubelet() api.CNIRequest {
	r := p.request("ADD")
	r.Labels, r.Args["K8S_POD_UID"] = nil, p.id
	return r
}

const onlyFriends = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: cart, namespace: shop}
spec: {podSelector: {matchLabels: {app: cart}}, ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}]}]}`

// TestKubernetes lets an API server say who is who and what holds.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	d := n.start(key, "defaultMode: enforce", "onDeny: Reject", `containerd: ""`, `podman: ""`)
	cart, friend, bad := n.pod("cart-1"), n.pod("friend-1"), n.pod("bad-1")
	for _, p := range []*pod{cart, bad} {
		server.Apply(t, p.object(strings.TrimSuffix(p.name, "-1")))
		d.cni(p.kubelet())
	}
	cart.serve(8080)
	n.must(bad.reaches(cart.v4, 8080))

	server.Apply(t, onlyFriends)
	denied := func() error {
		if bad.reaches(cart.v4, 8080) == nil {
			return errors.New("it is let through")
		}
		return nil
	}
	eventually(t, "the policy is active", denied)

	// The object comes after the request: the request waits, and the pod's first packet passes.
	late := time.AfterFunc(300*time.Millisecond, func() { server.Apply(t, friend.object("friend")) })
	defer late.Stop()
	d.cni(friend.kubelet())
	n.must(friend.reaches(cart.v4, 8080))

	_, err := d.client.Apply(context.Background(), api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{{Name: "cart"}}})
	if err == nil || !strings.Contains(err.Error(), "kubectl delete networkpolicy cart -n shop") {
		t.Errorf("delete of the API's policy: %v", err)
	}

	// A label that changes counts at once, whatever the runtime said.
	server.Apply(t, bad.object("friend"))
	eventually(t, "the new label counts", func() error { return bad.reaches(cart.v4, 8080) })
	server.Apply(t, bad.object("bad"))
	eventually(t, "the old label counts again", denied)

	// An object that is deleted while its container runs takes no policy from it.
	server.Delete(t, cart.object("cart"))
	server.Apply(t, strings.ReplaceAll(onlyFriends, "name: cart,", "name: more,"))
	eventually(t, "the second policy is known", func() error {
		if list, err := d.client.Policies(context.Background()); err != nil || len(list) != 2 {
			return fmt.Errorf("%d policies, %v", len(list), err)
		}
		return nil
	})
	n.must(denied())
	n.must(friend.reaches(cart.v4, 8080))

	// Its permissions are revoked: the known objects still apply, and status names the permissions.
	server.Refuse("NetworkPolicy", http.StatusForbidden)
	server.Forget()
	server.Hangup()
	eventually(t, "the missing right is named", func() error {
		s, err := d.client.Status(context.Background())
		if err == nil && !strings.Contains(strings.Join(s.Kubernetes.Missing, ""), "networkpolicies.networking.k8s.io: the permission") {
			err = fmt.Errorf("%+v", s.Kubernetes)
		}
		return err
	})
	n.must(denied())
	server.Refuse("NetworkPolicy", 0)

	// The API server is down, and the daemon restarts.
	server.Stop()
	d.stop()
	d = n.start(key, "defaultMode: enforce", "onDeny: Reject", `containerd: ""`, `podman: ""`)
	n.must(denied())
	n.must(friend.reaches(cart.v4, 8080))
	s, err := d.client.Status(context.Background())
	n.must(err)
	if k := s.Kubernetes; k == nil || k.Reached || k.Objects["networkpolicies"] != 2 || k.Objects["pods"] != 2 {
		t.Errorf("status: %+v", s.Kubernetes)
	}

	// It answers again, and knows that the policies went meanwhile.
	server.Delete(t, onlyFriends+"\n---\n"+strings.ReplaceAll(onlyFriends, "name: cart,", "name: more,"))
	server.listen()
	eventually(t, "what went meanwhile is gone", func() error { return bad.reaches(cart.v4, 8080) })
}

// TestKubernetesUnknownField: a newer server's field opens nothing, and status says so.
func TestKubernetesUnknownField(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	server.Refuse("Service", http.StatusForbidden)
	server.Apply(t, strings.Replace(onlyFriends, "podSelector: {matchLabels: {app: friend}}", "serviceAccount: friend", 1))
	d, cart, bad := n.start(key, "defaultMode: enforce", "onDeny: Reject"), n.pod("cart-1"), n.pod("friend-1")
	for _, p := range []*pod{cart, bad} {
		server.Apply(t, p.object(strings.TrimSuffix(p.name, "-1")))
		d.cni(p.kubelet())
	}
	cart.serve(8080)
	if bad.reaches(cart.v4, 8080) == nil {
		t.Error("a rule that is not understood lets through")
	}
	s, err := d.client.Status(context.Background())
	n.must(err)
	eventually(t, "the API is told of the policy and of the denial", func() error {
		if all := strings.Join(server.Written(), "\n"); !strings.Contains(all, `"reason":"PolicyNotAsWritten"`) || !strings.Contains(all, `"reason":"ConnectionDenied"`) {
			return fmt.Errorf("written: %s", all)
		}
		return nil
	})
	if k := s.Kubernetes; len(k.Wrong) != 1 || !strings.Contains(k.Wrong[0], "serviceAccount") || !slices.ContainsFunc(k.Missing, func(m string) bool { return strings.HasPrefix(m, "services: the permission") }) {
		t.Errorf("status: %+v", k)
	}
}

// TestKubernetesWithoutPods verifies that new pods do not wait for their objects if pods may not be read. If the server
// is down, the log reports that an ADD continued without the object.
func TestKubernetesWithoutPods(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name     string
		prepare  func(*apiServer)
		reported bool
	}{
		{"refused", func(s *apiServer) { s.Refuse("Pod", http.StatusForbidden) }, false},
		{"away", func(s *apiServer) { s.Stop() }, true},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			n := newNode(t)
			server, key := n.serveAPI()
			row.prepare(server)
			d := n.start(key, `containerd: ""`, `podman: ""`)
			d.cni(n.pod("cart-1").kubelet())
			if reported := strings.Contains(d.out.String(), kubesync.NoObject); reported != row.reported {
				t.Errorf("the log tells of a missing object: %v, want %v", reported, row.reported)
			}
		})
	}
}

// TestKubernetesTypo verifies that an unknown port name is reported on the policy, with a suggestion.
func TestKubernetesTypo(t *testing.T) {
	t.Parallel()
	for _, check := range desired.TypoChecks {
		if !slices.ContainsFunc(lint.Checks(), func(c lint.Kind) bool { return c.ID == check }) {
			t.Errorf("lint has no check %s", check)
		}
	}
	n := newNode(t)
	server, key := n.serveAPI()
	slip := strings.Replace(onlyFriends, "app: friend}}}]", "app: cart}}}], ports: [{port: htpp}]", 1)
	server.Apply(t, strings.Replace(n.pod("cart-1").object("cart"), "spec: {", "spec: {containers: [{ports: [{name: http, containerPort: 8080}]}], ", 1)+"\n---\n"+slip)
	d := n.start(key, `containerd: ""`, `podman: ""`)
	const want = `port named "htpp"; write http`
	logged := func() bool {
		s, err := d.client.Status(context.Background())
		n.must(err)
		return strings.Contains(strings.Join(s.Warnings, "\n"), "NetworkPolicy shop/cart: spec.ingress[0].ports[0].port: no matching workload has a TCP "+want)
	}
	eventually(t, "the Event", func() error {
		if all := strings.Join(server.Written(), "\n"); !strings.Contains(all, "PolicyNotAsMeant") || !logged() {
			return fmt.Errorf("written: %s", all)
		}
		return nil
	})
	server.Apply(t, strings.Replace(slip, "htpp", "http", 1))
	eventually(t, "the warning's end", func() error {
		if logged() {
			return errors.New("it is still said")
		}
		return nil
	})
}
