package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const chainPods = `
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web}}, spec: {nodeName: n1, containers: [{ports: [{containerPort: 80}]}]}, status: {podIPs: [{ip: 10.9.0.5}, {ip: "fd00:9::5"}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: cart, namespace: shop, labels: {app: cart}}, spec: {nodeName: n1, containers: [{ports: [{containerPort: 80}, {containerPort: 53, protocol: UDP}]}]}, status: {podIPs: [{ip: 10.9.0.6}, {ip: "fd00:9::6"}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: other, namespace: shop, labels: {app: other}}, spec: {nodeName: n2, containers: [{ports: [{containerPort: 80}]}]}, status: {podIPs: [{ip: 10.8.0.7}, {ip: "fd00:8::7"}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: cart, namespace: shop}, spec: {podSelector: {matchLabels: {app: cart}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: shut, namespace: shop}, spec: {podSelector: {matchLabels: {app: shut}}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: cart}}}]}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: shut, namespace: shop, labels: {app: shut}}, spec: {nodeName: n1, containers: [{ports: [{containerPort: 80}]}]}, status: {podIPs: [{ip: 10.9.0.8}, {ip: "fd00:9::8"}]}}
`

// TestChains: pods get their network from every chain that comes with the lab, and policy holds on it.
func TestChains(t *testing.T) {
	for _, name := range ChainNames() {
		t.Run(name, func(t *testing.T) {
			l := up(t, Options{Manifests: chainPods, Chain: name})
			probes := []Probe{
				{Client: "shop/web", Server: "shop/cart", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "allow"},
				{Client: "shop/web", Server: "shop/cart", Protocol: "UDP", Port: Port{Number: 53}, Verdict: "allow"},
				{Client: "shop/web", Server: "shop/other", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "allow"},
				{Client: "203.0.113.9", Server: "shop/web", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "allow"},
				{Client: "shop/other", Server: "shop/cart", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "deny"},
				{Client: "shop/other", Server: "shop/cart", Protocol: "UDP", Port: Port{Number: 53}, Verdict: "deny"},
				{Client: "shop/cart", Server: "shop/web", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "allow"},
				{Client: "shop/cart", Server: "shop/web", Protocol: "UDP", Port: Port{Number: 80}, Verdict: "allow"},
				{Client: "shop/shut", Server: "shop/web", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "deny"},
				{Client: "shop/web", Server: "shop/shut", Protocol: "TCP", Port: Port{Number: 80}, Verdict: "allow"},
			}
			got, err := l.Probe(t.Context(), probes)
			if err != nil {
				t.Fatal(err)
			}
			for i, p := range got {
				if p.Verdict != probes[i].Verdict {
					t.Errorf("%s → %s %s/%v: %s %s, want %s", p.Client, p.Server, p.Protocol, p.Port, p.Verdict, p.Error, probes[i].Verdict)
				}
			}
		})
	}
}

func TestReadChain(t *testing.T) {
	for text, want := range map[string]string{
		`{"plugins": [{"type": "bridge"}]}`: "",
		`{"plugins": []}`:                   "plugins: want at least one",
		`{"plugins": [{"bridge": "b"}]}`:    "plugins[0]: no type",
		`{"plugin": []}`:                    `unknown field "plugin"`,
		`[`:                                 "unexpected EOF",
	} {
		file := filepath.Join(t.TempDir(), "chain.json")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := readChain(file)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	if _, err := readChain("nowhere"); err == nil || !strings.Contains(err.Error(), "none of") {
		t.Errorf("a chain that is not there: %v", err)
	}
}
