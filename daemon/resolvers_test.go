package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestResolversOfRuntime verifies that if no ADD names resolvers, only those that the runtime writes for the container
// may be queried.
func TestResolversOfRuntime(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	lib := filepath.Join(n.dir, "lib")                           // stands for /var/lib
	n.must(os.MkdirAll(filepath.Join(lib, "containerd"), 0o755)) // containerd creates its root when it starts
	n.within = []string{"unshare", "--mount", "--propagation", "slave", "sh", "-c", `mount --bind "$0" /var/lib && exec "$@"`, lib}
	d := n.start()
	web, dns, other := n.pod("web-1"), n.pod("dns-1"), n.pod("other-1")
	dns.serve(53)
	other.serve(53)
	d.add(web)
	d.apply("enforce", api.File{Name: "web.yaml", Data: `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web, namespace: shop},
		spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Egress]}}`})
	if web.verifies(dns.v4, 53, silence()) == nil {
		t.Fatal("an unknown host may be asked")
	}
	file := filepath.Join(lib, "containerd/io.containerd.grpc.v1.cri/sandboxes", web.id, "resolv.conf")
	n.must(os.MkdirAll(filepath.Dir(file), 0o755))
	n.must(os.WriteFile(file, []byte("nameserver "+dns.v4.String()+"\n"), 0o644))
	eventually(t, "the resolver may be asked", func() error { return web.verifies(dns.v4, 53, silence()) })
	if web.verifies(other.v4, 53, silence()) == nil {
		t.Error("another host may be asked")
	}
}
