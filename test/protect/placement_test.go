package protect

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/tcptest"
)

// forwardedServices publishes site through a node port and a load balancer, and the others through a node port.
const forwardedServices = `---
{apiVersion: v1, kind: Service, metadata: {name: site, namespace: shop}, status: {loadBalancer: {ingress: [{ip: 192.0.2.80}]}},
 spec: {type: LoadBalancer, clusterIPs: [10.96.0.8], selector: {app: site}, ports: [{port: 80, nodePort: 30080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: admin, namespace: shop},
 spec: {type: NodePort, clusterIPs: [10.96.0.9], selector: {app: admin}, ports: [{port: 80, nodePort: 30081}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: api, namespace: shop},
 spec: {type: NodePort, clusterIPs: [10.96.0.10], selector: {app: api}, ports: [{port: 80, nodePort: 30082}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: registry, namespace: shop},
 spec: {type: NodePort, clusterIPs: [10.96.0.11], selector: {app: registry}, ports: [{port: 80, nodePort: 30083}]}}
`

// placed returns a lab with two nodes. nodes has the number of the node for each of site, admin, api, near, far,
// inner, stranger and registry.
func placed(t *testing.T, nodes, mode, policies string) *shop {
	manifests := forwardedServices + "---\n" + policies
	for i, name := range []string{"site", "admin", "api", "near", "far", "inner", "stranger", "registry"} {
		manifests += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s-1, namespace: shop, labels: {app: %[1]s}}, "+
			"spec: {nodeName: n%c, containers: [{name: c, ports: [{containerPort: 80}]}]}}\n", name, nodes[i])
	}
	return upShop(t, lab.Options{Manifests: manifests, Mode: mode})
}

// reaches makes a connection to an address or to a port of a node, such as "n1:30080".
func (s *shop) reaches(client, server string) (reached bool) {
	s.t.Helper()
	host, port, _ := strings.Cut(server, ":")
	if n := s.Node(host); n != nil {
		server = net.JoinHostPort(n.Addrs[0].String(), port)
	}
	var local net.Addr
	if a, err := netip.ParseAddr(client); err == nil {
		if err := s.AddOutside(s.t.Context(), a); err != nil {
			s.t.Fatal(err)
		}
		client = "outside"
		local = &net.TCPAddr{IP: a.AsSlice()}
	}
	err := s.Inside(client, func() error {
		c, err := tcptest.Dial(server, local)
		if reached = err == nil; reached {
			return c.Close()
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return reached
}

// TestRescheduling generates policies, moves the pods, and repeats every learned call.
func TestRescheduling(t *testing.T) {
	roottest.Need(t)
	const visitor = "203.0.113.9"
	calls := [][2]string{
		{visitor, "n1:30080"},             // to a pod on another node
		{"shop/near-1", "n1:30082"},       // at its own node, to a pod on that node
		{"shop/far-1", "n1:30080"},        // at another node, which forwards it
		{"shop/inner-1", "192.0.2.80:80"}, // through the load balancer's address
		{"shop/inner-1", "10.96.0.9:80"},  // through a cluster IP
		{"n1", "n1:30083"},                // from the node of the pod, which needs no rule there
		{visitor, "n2:30081"},             // to a pod on another node; the answer below denies it
	}
	var policies string
	learned := t.Run("learn", func(t *testing.T) {
		s := placed(t, "21112211", "learn", "")
		for _, c := range calls {
			if !s.reaches(c[0], c[1]) {
				t.Fatalf("%s does not reach %s without policies", c[0], c[1])
			}
		}
		for _, edge := range []string{
			"node:n1 shop/site", "node:n2 shop/admin", "shop/near shop/api", "shop/far node:n1", "shop/inner shop/admin", "node shop/registry",
		} {
			client, server, _ := strings.Cut(edge, " ")
			s.await(`bulkhead graph -o json | tr -d ' \n'`, fmt.Sprintf(`"client":%q,"server":%q`, client, server))
		}
		command := "bulkhead policy generate 2>/dev/null"
		for _, m := range regexp.MustCompile(`# Question: .* --answer (\S+)=`).FindAllStringSubmatch(s.run(0, command), -1) {
			choice := "outside"
			if strings.Contains(m[1], "shop/admin") {
				choice = "nobody"
			}
			command += " --answer " + m[1] + "=" + choice
		}
		policies = s.run(0, command)
	})
	if !learned {
		return
	}
	for _, nodes := range []string{"12221122", "11111121", "22222212"} {
		t.Run(nodes, func(t *testing.T) {
			s := placed(t, nodes, "enforce", policies)
			denied := [][2]string{calls[len(calls)-1], {visitor, "n1:30081"}, {"shop/stranger-1", "10.96.0.8:80"}}
			for _, c := range slices.Concat(calls[:len(calls)-1], denied) {
				if got := s.reaches(c[0], c[1]); got == slices.Contains(denied, c) {
					t.Errorf("%s → %s: reached is %v", c[0], c[1], got)
				}
			}
		})
	}
}

// TestNobodyKeepsForwardedPods verifies that an answer about outside clients does not block a pod that arrives with a node's address.
func TestNobodyKeepsForwardedPods(t *testing.T) {
	roottest.Need(t)
	const visitor = "203.0.113.9"
	for name, tt := range map[string]struct{ client, server string }{
		"at its own node": {"shop/near", "shop/site"},
		"at another node": {"shop/far", "node:n1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := placed(t, "21112211", "learn", "")
			if !s.reaches(tt.client+"-1", "n1:30080") || !s.reaches(visitor, "n2:30081") {
				t.Fatal("a call fails without policies")
			}
			for _, edge := range [][2]string{{tt.client, tt.server}, {"node:n1", "shop/site"}, {"node:n2", "shop/admin"}} {
				s.await(`bulkhead graph -o json | tr -d ' \n'`, fmt.Sprintf(`"client":%q,"server":%q`, edge[0], edge[1]))
			}

			const site, admin = "bulkhead protect shop/site --accept traffic,start --yes", "bulkhead protect shop/admin --accept traffic,start --yes"
			s.run(4, admin+" --answer published:shop/admin:TCP/80=nobody")
			s.run(0, admin)
			if s.reaches(visitor, "n2:30081") {
				t.Error("a port that only outside clients call is still open")
			}

			s.run(4, site, "nobody can also block "+tt.client)
			s.run(4, site+" --answer published:shop/site:TCP/80=nobody")
			out := s.run(4, site, "forwarded it for "+tt.client, "also admits every outside client")
			if !s.reaches(tt.client+"-1", "n1:30080") {
				t.Fatal("the pod's call is blocked")
			}

			for _, m := range regexp.MustCompile(`or: +(bulkhead .*)`).FindAllStringSubmatch(out, -1) {
				s.run(0, m[1])
			}
			s.run(0, site)
			if s.reaches(visitor, "n1:30080") {
				t.Error("the port is still open after the decision")
			}
		})
	}
}

func TestAllowedNodeLeavesNodePortOpen(t *testing.T) {
	roottest.Need(t)
	s := placed(t, "21112211", "learn", "")
	if !s.reaches("shop/near-1", "n1:30080") {
		t.Fatal("the call fails without policies")
	}
	for _, client := range []string{"shop/near", "node:n1"} {
		s.await(`bulkhead graph -o json | tr -d ' \n'`, fmt.Sprintf(`"client":%q,"server":"shop/site"`, client))
	}

	const protect = "bulkhead protect shop/site --accept traffic,start --yes"
	s.run(4, protect+" --answer published:shop/site:TCP/80=nobody")
	s.run(0, s.printed(s.run(4, protect), "run:")+" --yes")
	s.run(0, protect, "some ports of shop/site")
	s.await(`bulkhead mode -o json | tr -d ' \n'`, `"anyAddress":true`)
	if !s.reaches("203.0.113.9", "n1:30080") {
		t.Error("the port is closed, although protect lists it as open")
	}
}

// TestNobodyKeepsPodsOfMissingNode is like TestNobodyKeepsForwardedPods for a call that no daemon has seen at its client.
func TestNobodyKeepsPodsOfMissingNode(t *testing.T) {
	roottest.Need(t)
	for name, entry := range map[string]string{"at its own node": "n2", "at another node": "n3"} {
		t.Run(name, func(t *testing.T) {
			s := placed(t, "11112131", "learn", "")
			if !s.reaches("shop/inner-1", "10.96.0.10:80") {
				t.Fatal("the call to a cluster IP fails without policies")
			}
			if err := s.KillDaemon("n2"); err != nil {
				t.Fatal(err)
			}
			if !s.reaches("shop/far-1", entry+":30081") {
				t.Fatal("the call fails without policies")
			}
			s.await(`bulkhead graph -o json | tr -d ' \n'`, `"client":"node:`+entry+`","server":"shop/admin"`)

			// Without the Kubernetes API, a missing node makes every preview incomplete.
			const protect = "bulkhead protect shop/admin --accept traffic,start,incomplete --yes"
			const unreported = "a pod on a node whose daemon does not answer (n2)"
			s.run(4, protect, "can block the calls to TCP/80 that arrived from node:"+entry, "a pod on the host network", unreported)
			s.run(4, protect+" --answer published:shop/admin:TCP/80=nobody")
			out := s.run(4, protect, "forwarded it for "+unreported)
			if !s.reaches("shop/far-1", entry+":30081") {
				t.Error("the pod's call is blocked")
			}

			// No node has forwarded a call to this service.
			const other = "bulkhead protect shop/api --accept traffic,start,incomplete --yes --answer published:shop/api:TCP/80=nobody"
			s.run(4, other)
			s.run(0, other)

			// The advised refusal ends the wait, although the node is still missing.
			for _, m := range regexp.MustCompile(`or: +(bulkhead .*)`).FindAllStringSubmatch(out, -1) {
				s.run(0, m[1])
			}
			s.run(0, protect)
			if s.reaches("203.0.113.9", "n3:30081") {
				t.Error("the port is still open after the decision")
			}
		})
	}
}

func TestClosingNodePortBesideMissingNode(t *testing.T) {
	roottest.Need(t)
	const visitor = "203.0.113.9"
	s := placed(t, "11112131", "learn", "")
	if !s.reaches(visitor, "n3:30081") {
		t.Fatal("the call fails without policies")
	}
	s.await(`bulkhead graph -o json | tr -d ' \n'`, `"client":"node:n3","server":"shop/admin"`)
	if err := s.KillDaemon("n2"); err != nil {
		t.Fatal(err)
	}

	const protect = "bulkhead protect shop/admin --accept traffic,start,incomplete --yes --answer published:shop/admin:TCP/80="
	s.run(4, protect+"outside")
	s.run(0, protect+"outside")
	s.run(4, protect+"nobody", "whose daemon does not answer", "--accept breaks:shop/admin")
	if out := s.run(0, protect+"nobody --accept breaks:shop/admin"); strings.Contains(out, "some ports of") {
		t.Error("protect lists the port that it has closed as open")
	}
	if s.reaches(visitor, "n3:30081") {
		t.Error("the port is still open")
	}
}

// TestHostPortKeepsPodsOfMissingNode verifies that no answer blocks a pod whose call to a host port only the server's node has seen.
func TestHostPortKeepsPodsOfMissingNode(t *testing.T) {
	for name, answer := range map[string]string{"nobody": "nobody", "networks": "198.51.100.0/24"} {
		t.Run(name, func(t *testing.T) {
			const visitor = "203.0.113.9"
			s := withHostPort(t, visitor)
			if err := s.KillDaemon("n2"); err != nil {
				t.Fatal(err)
			}
			if !s.reaches("shop/far-1", "n1:8080") {
				t.Fatal("the pod's call fails without policies")
			}
			s.await(`bulkhead graph -o json | tr -d ' \n'`, `"client":"shop/far","server":"shop/edge"`)

			protect := "bulkhead protect shop/edge --accept traffic,start,incomplete --yes --answer published:shop/edge:TCP/80=" + answer
			s.run(4, protect)
			s.run(0, protect)
			if pod, outside := s.reaches("shop/far-1", "n1:8080"), s.reaches(visitor, "n1:8080"); !pod || outside {
				t.Errorf("reached by the pod: %v, by the visitor: %v; want only the pod", pod, outside)
			}
		})
	}
}

// withHostPort returns a lab in which a visitor has called shop/edge at n1:8080. As with a port that Docker publishes,
// only the other node and its workloads arrive there with that node's address.
func withHostPort(t *testing.T, visitor string) *shop {
	roottest.Need(t)
	s := placed(t, "21112211", "learn", "{apiVersion: v1, kind: Pod, metadata: {name: edge-1, namespace: shop, labels: {app: edge}}, "+
		"spec: {nodeName: n1, containers: [{name: c, ports: [{containerPort: 80, hostPort: 8080}]}]}}\n")
	if !s.reaches(visitor, "n1:8080") {
		t.Fatal("the visitor's call fails without policies")
	}
	s.await("bulkhead graph", "→ shop/edge TCP/80")
	return s
}

func TestNetworksDoNotDecideAboutNodes(t *testing.T) {
	s := withHostPort(t, "203.0.113.9")
	const protect = "bulkhead protect shop/edge --accept traffic,start --yes"
	s.run(4, protect+" --out policies --answer published:shop/edge:TCP/80=203.0.113.0/24")
	if !s.reaches("n2", "n1:8080") {
		t.Fatal("the node's call fails without policies")
	}
	s.await("bulkhead graph", "node:n2")
	s.run(0, "bulkhead policy apply -f policies --yes")

	out := s.run(4, protect, "would break node:n2 → shop/edge")
	s.run(0, s.printed(out, "run:")+" --yes")
	s.run(0, protect)
	if !s.reaches("n2", "n1:8080") {
		t.Error("the node's call is blocked")
	}
}

// TestNobodyKeepsRuleForNodes verifies that protect does not advise "deny world", which would block the nodes too.
func TestNobodyKeepsRuleForNodes(t *testing.T) {
	const visitor = "203.0.113.9"
	s := withHostPort(t, visitor)
	if !s.reaches("n2", "n1:8080") {
		t.Fatal("the node's call fails without policies")
	}
	s.await("bulkhead graph", "node:n2")

	const protect = "bulkhead protect shop/edge --accept traffic,start --yes --answer published:shop/edge:TCP/80=nobody"
	s.run(4, protect)
	s.run(0, protect)
	if node, outside := s.reaches("n2", "n1:8080"), s.reaches(visitor, "n1:8080"); !node || outside {
		t.Errorf("reached by the node: %v, by the visitor: %v; want only the node", node, outside)
	}
}
