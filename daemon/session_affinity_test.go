package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// affinityRules has the structure of kube-proxy's rules for a Service with two backends, but alternates between them.
// The arguments are the rules that return a client to its backend, and the two backends.
const affinityRules = `table ip proxy {
	set first { type ipv4_addr; flags dynamic,timeout; timeout 3h; }
	set second { type ipv4_addr; flags dynamic,timeout; timeout 3h; }
	chain first { update @first { ip saddr }; meta l4proto tcp dnat to %[2]s:8080; }
	chain second { update @second { ip saddr }; meta l4proto tcp dnat to %[3]s:8080; }
	chain service { %[1]s numgen inc mod 2 vmap { 0 : goto first, 1 : goto second }; }
	chain prerouting { type nat hook prerouting priority dstnat; ip daddr 10.96.0.8 tcp dport 80 goto service; }
}`

// TestSessionAffinity verifies the note of explain: a client that the proxy has sent to a denied backend stays there.
func TestSessionAffinity(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	server := l.serveClusterAPI()
	web := l.nodes[0].routed("web-1")
	denied := l.nodes[1].routed("next-1")
	allowed := l.nodes[1].routed("cart-1")
	objects := []string{webCallsCart, web.runningObject(2020)}
	for _, p := range []*pod{denied, allowed} {
		p.serve(8080)
		objects = append(objects, strings.Replace(p.runningObject(2020), "labels: {", "labels: {tier: back, ", 1))
	}
	server.Apply(t, strings.Join(objects, "\n---\n"))
	l.lines += "defaultMode: enforce\n"
	d := l.start(0)
	d.cni(web.sandbox())

	// reached counts the answered ones of four new connections, the first of which goes to the denied backend.
	reached := func(affinity, returnRules string) (n int) {
		server.Apply(t, `{apiVersion: v1, kind: Service, metadata: {name: back, namespace: shop},
  spec: {clusterIP: 10.96.0.8, selector: {tier: back}, ports: [{port: 80, targetPort: 8080}], sessionAffinity: `+affinity+"}}")
		eventually(t, "the note for "+affinity, func() error {
			x, err := d.client.Explain(ctx, api.ExplainRequest{Client: "shop/web", Server: "10.96.0.8", Protocol: "TCP", Port: 80})
			notes := strings.Join(x.Notes, "\n")
			if !strings.Contains(notes, "1 of 2 backends allowed") || strings.Contains(notes, "stays there") != (returnRules != "") {
				return fmt.Errorf("notes %q, error %v", notes, err)
			}
			return nil
		})
		request := web.sandbox()
		request.Command = "CHECK" // it waits for pending changes of the rules
		d.cni(request)
		rules := fmt.Sprintf(affinityRules, returnRules, denied.v4, allowed.v4)
		web.n.in(web.n.name, "nft", "add table ip proxy; delete table ip proxy\n"+rules)
		for range 4 {
			if web.knock(mustAddr("10.96.0.8"), 80) == nil {
				n++
			}
		}
		return n
	}
	if n := reached("None", ""); n < 2 {
		t.Errorf("without affinity, %d connections passed", n)
	}
	if n := reached("ClientIP", "ip saddr @first goto first; ip saddr @second goto second;"); n > 0 {
		t.Errorf("with affinity, %d connections passed", n)
	}
}
