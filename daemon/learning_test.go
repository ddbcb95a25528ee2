package daemon

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/flow"
)

const declaredBackup = `apiVersion: v1
kind: Service
metadata: {name: cart, namespace: shop}
spec: {clusterIP: None, selector: {app: cart}, ports: [{port: 8080}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: backup, namespace: shop}
spec:
  jobTemplate:
    spec:
      template:
        metadata: {labels: {app: backup}}
        spec: {containers: [{name: c, env: [{name: TARGET, value: "http://user:password@cart:8080/"}]}]}
---
apiVersion: v1
kind: Node
metadata: {name: elsewhere}
---
apiVersion: v1
kind: Pod
metadata: {name: far, namespace: shop}
spec: {nodeName: elsewhere, containers: [{name: c, args: ["cart:8080"]}]}
status: {podIP: 10.89.0.2}`

// TestDeclaredDependencies: the preview names dependencies that never ran, and an accepted one works on its first
// run under enforcement. A node that shares no observations makes the preview incomplete.
func TestDeclaredDependencies(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	server.Apply(t, declaredBackup)
	d := n.start(key, `containerd: ""`, `podman: ""`)
	start := func(name string) *pod {
		p := n.pod(name + "-1")
		server.Apply(t, strings.Replace(p.object(name), "spec: {", "spec: {containers: [{name: c, args: [--host, cart]}], ", 1))
		d.cni(p.kubelet())
		return p
	}
	cart, web, admin := start("cart"), start("web"), start("admin")
	cart.serve(8080)
	n.must(web.reaches(cart.v4, 8080))
	eventually(t, "the edge", func() error { return d.sees("shop/web shop/cart TCP/8080") })
	generated := func() api.ApplyRequest {
		text, err := d.client.Generate(ctx, "", "", "native")
		n.must(err)
		return api.ApplyRequest{Files: []api.File{{Name: "generated.yaml", Data: text}}, Mode: "enforce"}
	}
	preview, err := d.client.Preview(ctx, generated())
	n.must(err)
	var risks []string
	for _, r := range preview.Risks {
		subject, _, _ := strings.Cut(r, ":")
		risks = append(risks, subject)
	}
	if want := []string{"shop/admin → shop/cart TCP/8080", "shop/backup → shop/cart TCP/8080", "shop/backup"}; !slices.Equal(risks, want) {
		t.Errorf("risks %q, want %q", preview.Risks, want)
	}
	if len(preview.Incomplete) != 1 || !strings.HasPrefix(preview.Incomplete[0], "node elsewhere:") {
		t.Errorf("incomplete: %q", preview.Incomplete)
	}
	if _, err := d.client.Decide(ctx, api.ReviewRequest{Decision: "accept", Client: "shop/admin"}); !api.HasCode(err, api.NotFound) {
		t.Errorf("a client's name alone accepts a declared dependency: %v", err)
	}
	_, err = d.client.Decide(ctx, api.ReviewRequest{Decision: "accept", Client: "shop/backup", Server: "shop/cart", Protocol: "TCP", Port: 8080})
	n.must(err)
	d.do(generated())
	n.must(start("backup").reaches(cart.v4, 8080))
	n.must(admin.isDenied(cart.v4, 8080))
}

// TestCNIJournalLearnsOpenConnections: a pool that was opened while the daemon was down is learned with its traffic,
// but the adoption does not count as a start.
func TestCNIJournalLearnsOpenConnections(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	web, cart := n.pod("web-1"), n.pod("cart-1")
	for _, p := range []*pod{web, cart} {
		n.must(cni.Journal{Dir: filepath.Join(n.dir, "pending")}.Add(cni.Pending{Time: time.Now(), Request: p.request("ADD")}))
	}
	cart.serve(8080)
	conn, err := web.dial(cart.v4, 8080)
	n.must(err)
	defer conn.Close()
	n.must(conn.SetDeadline(soon()))
	const exchanges = 20
	for range exchanges {
		_, writeErr := conn.Write([]byte{1})
		_, readErr := conn.Read(make([]byte, 1))
		n.must(errors.Join(writeErr, readErr))
	}
	d := n.start()
	eventually(t, "the edge", func() error { return d.sees("shop/web shop/cart TCP/8080") })
	if l, err := d.client.Learning(ctx); err != nil || len(l.Services) != 2 || l.Services[1].StartSeen || l.All.Ready {
		t.Errorf("learning: %+v, %v", l, err)
	}
	text, err := d.client.ExportEdges(ctx)
	n.must(err)
	if _, edges, err := flow.ReadExport("export", []byte(text)); err != nil || len(edges) != 1 || edges[0].Activity < exchanges || edges[0].Count() != 1 {
		t.Errorf("edges: %+v, %v", edges, err)
	}
}

// TestUnsettledPort verifies that an undeclared ephemeral port is a risk, and keeps both ends from being ready, until a
// second workload uses it.
func TestUnsettledPort(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web := n.pod("web-1")
	d.add(web)
	for i, want := range []int{1, 0} {
		server := n.pod(fmt.Sprint("grpc-", i))
		d.add(server)
		server.serve(50051)
		n.must(web.reaches(server.v4, 50051))
		eventually(t, "the edge", func() error {
			if e := d.edges()["shop/web shop/grpc TCP/50051"]; len(e.Servers) != i+1 {
				return fmt.Errorf("%+v", e)
			}
			return nil
		})
		text, err := d.client.Generate(ctx, "", "", "native")
		n.must(err)
		preview, err := d.client.Preview(ctx, api.ApplyRequest{Files: []api.File{{Name: "generated.yaml", Data: text}}, Mode: "enforce"})
		n.must(err)
		learning, err := d.client.Learning(ctx)
		n.must(err)
		if strings.Contains(text, "endPort") || len(preview.Risks) != want || len(learning.Services[0].Unsettled) != want || len(learning.Services[1].Unsettled) != want {
			t.Errorf("server %d: risks %q, progress %+v, generated:\n%s", i, preview.Risks, learning.Services, text)
		}
	}
}

// TestCNIJournalLearnsMasqueradedClient checks that a connection which the node masqueraded before its server had rules is
// learned from its real client.
func TestCNIJournalLearnsMasqueradedClient(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	web := n.pod("web-1")
	cart := n.pod("cart-1")
	for _, p := range []*pod{web, cart} {
		n.must(cni.Journal{Dir: filepath.Join(n.dir, "pending")}.Add(cni.Pending{Time: time.Now(), Request: p.request("ADD")}))
	}
	n.in(n.name, "sysctl", "-qw", "net.ipv4.ip_forward=1")
	n.in(n.name, "nft", fmt.Sprintf(`table ip portmap {
		chain in { type nat hook prerouting priority dstnat; tcp dport 20080 dnat to %s:8080; }
		chain out { type nat hook postrouting priority srcnat; ct status dnat masquerade; }
	}`, cart.v4))
	cart.serve(8080)
	conn, err := web.dial(n.v4(1), 20080)
	n.must(err)
	defer conn.Close()
	d := n.start()
	eventually(t, "the edge", func() error { return d.sees("shop/web shop/cart TCP/8080") })
	for edge := range d.edges() {
		if strings.HasSuffix(edge, " shop/cart TCP/8080") && !strings.HasPrefix(edge, "shop/web ") {
			t.Errorf("another client: %s", edge)
		}
	}
}
