package daemon

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// dockerRequest is the ADD of Docker's runtime wrapper. bindings is the JSON of the container's published ports.
func (p *pod) dockerRequest(bindings string) api.CNIRequest {
	config := fmt.Sprintf(`{"docker":{"Name":%q,"Config":{"Labels":{"app":%q}},"HostConfig":{"PortBindings":{%s}}}}`,
		p.name, strings.TrimRight(p.name, "-0123456789"), bindings)
	return api.CNIRequest{Command: "ADD", ContainerID: p.id, NetNS: p.path(), IfName: "all", RuntimeConfig: []byte(config)}
}

// TestClusterDockerHosts checks that a call to a published port of another member is learned between the two services, and
// that the generated policies cover a new container of the client.
func TestClusterDockerHosts(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	a, b := l.start(0), l.start(1)
	first, second := l.nodes[0], l.nodes[1]
	web, other, db := first.routed("web-1"), first.routed("other-1"), second.routed("db-1")
	db.serve(5432)
	first.in(first.name, "nft", "add table ip docker; add chain ip docker out { type nat hook postrouting priority srcnat; }; add rule ip docker out oifname lan0 masquerade")
	second.in(second.name, "nft", "add table ip docker; add chain ip docker in { type nat hook prerouting priority dstnat; }; "+
		fmt.Sprintf("add rule ip docker in tcp dport 15432 dnat to %s:5432", db.v4))
	a.cni(web.dockerRequest(""))
	a.cni(other.dockerRequest(""))
	b.cni(db.dockerRequest(`"5432/tcp":[{"HostPort":"15432"}]`))
	for d, name := range map[*process]string{a: "db", b: "web"} {
		first.soon("the other host knows "+name, func() (any, bool) {
			modes, err := d.client.Modes(ctx)
			return []any{modes, err}, err == nil && slices.ContainsFunc(modes, func(m api.ServiceMode) bool { return m.Service == "default/"+name })
		})
	}
	if w := a.remote("db-1"); w != nil {
		t.Errorf("the addresses of a bridge are shared: %v", w.Addrs)
	}

	first.must(web.reaches(l.addr(1), 15432))
	var text string
	first.soon("both ends of the call in the generated policies", func() (any, bool) {
		var err error
		text, err = a.client.Generate(ctx, "", "", "native")
		return []any{text, err}, err == nil && strings.Contains(text, "to: [{podSelector: {matchLabels: {app: db}}}]") && strings.Contains(text, "{nodes: ")
	})
	closed := "\n---\napiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: closed, namespace: default}\nspec: {podSelector: {}, policyTypes: [Ingress, Egress]}\n"
	applied, err := a.client.Apply(ctx, api.ApplyRequest{Files: []api.File{{Name: "all.yaml", Data: text + closed}}, Mode: "enforce", Services: []string{"*"}})
	first.must(err)
	first.soon("the second host enforces", func() (any, bool) {
		if policies, err := b.client.Policies(ctx); err != nil || len(policies) != len(applied.Created) {
			return []any{policies, err}, false
		}
		list, err := b.client.Workloads(ctx)
		return []any{list, err}, err == nil && slices.ContainsFunc(list, func(w api.Workload) bool {
			return w.Name == "db-1" && w.Protection.Status == api.ProtectionEnforced
		})
	})
	next := first.routed("web-2")
	a.cni(next.dockerRequest(""))
	if err := next.reaches(l.addr(1), 15432); err != nil {
		t.Errorf("a new container of the client: %v\n%s", err, text)
	}
	if err := other.isDenied(l.addr(1), 15432); err != nil {
		t.Errorf("another container of that host: %v\n%s", err, text)
	}
}
