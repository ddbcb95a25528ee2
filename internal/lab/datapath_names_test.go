package lab

import (
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
)

// withResolver has a client, and a resolver whose Service has another target port.
const withResolver = `
{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: shop, labels: {app: web}}, spec: {nodeName: n1}, status: {podIP: 10.9.0.5}}
---
{apiVersion: v1, kind: Pod, metadata: {name: dns, namespace: kube-system, labels: {app: dns}}, spec: {nodeName: n1}, status: {podIP: 10.9.0.6}}
---
{apiVersion: v1, kind: Service, metadata: {name: kube-dns, namespace: kube-system}, spec: {clusterIP: 10.96.0.10, selector: {app: dns}, ports: [{port: 53, targetPort: 5353, protocol: UDP}]}}
`

// serveZone answers queries in the resolver's pod until the test ends. zone maps a name to its IPv4 address.
func serveZone(t *testing.T, l *Lab, zone *sync.Map) {
	var conn net.PacketConn
	if err := l.Inside("kube-system/dns", func() (err error) { conn, err = net.ListenPacket("udp4", ":5353"); return err }); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { conn.Close(); serving.Wait() })
	serving.Go(func() {
		for buffer := make([]byte, 1500); ; {
			var m dnsmessage.Message
			n, client, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			if m.Unpack(buffer[:n]) != nil {
				continue
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
			if a, known := zone.Load(m.Questions[0].Name.String()); !known {
				m.RCode = dnsmessage.RCodeNameError
			} else if m.Questions[0].Type == dnsmessage.TypeA {
				header := dnsmessage.ResourceHeader{Name: m.Questions[0].Name, Class: dnsmessage.ClassINET, TTL: 300}
				m.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: netip.MustParseAddr(a.(string)).As4()}}}
			}
			answer, _ := m.Pack()               // it has only what was unpacked, and one address
			_, _ = conn.WriteTo(answer, client) // the client notices a failure
		}
	})
}

// callName resolves a name in the client's pod, and connects to the result.
func callName(t *testing.T, l *Lab, name string) (resolved, connected bool) {
	t.Helper()
	resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (c net.Conn, err error) {
		err = l.Inside("shop/web", func() (err error) { c, err = net.Dial("udp", "10.96.0.10:53"); return err })
		return c, err
	}}
	addrs, err := resolver.LookupNetIP(t.Context(), "ip4", name)
	if err != nil {
		return false, false
	}
	probes, err := l.Probe(t.Context(), []Probe{{Client: "shop/web", Server: addrs[0].Unmap().String(), Port: Port{Number: 443}}})
	if err != nil {
		t.Fatal(err)
	}
	return true, probes[0].Verdict == "allow"
}

// protect repeats "bulkhead protect" until it has finished. The client keeps calling meanwhile.
func protect(t *testing.T, l *Lab, flags ...string) {
	t.Helper()
	var out string
	for done, end := false, time.Now().Add(2*time.Minute); !done; {
		if _, connected := callName(t, l, "pay.example."); !connected || time.Now().After(end) {
			t.Fatalf("protect %q has not finished; the client connects: %t\n%s", flags, connected, out)
		}
		out, done = bulkhead(t, l, "", append([]string{"protect", "-n", "shop", "--yes"}, flags...)...)
	}
}

// TestNamesBehindBPF takes a client of an outside name from learning to restricted lookups, with and without a guard.
func TestNamesBehindBPF(t *testing.T) {
	t.Parallel()
	for _, variant := range []bpfpath.Variant{bpfpath.Packet, bpfpath.Socket, bpfpath.SocketOnly} {
		t.Run(string(variant), func(t *testing.T) {
			t.Parallel()
			l := up(t, Options{Manifests: withResolver, AllowDNS: true, Datapath: variant})
			var zone sync.Map
			zone.Store("pay.example.", "198.51.100.10")
			zone.Store("other.example.", "198.51.100.12")
			serveZone(t, l, &zone)
			if out, _ := bulkhead(t, l, "", "status"); strings.Contains(out, "not guarded") == (variant == bpfpath.SocketOnly) {
				t.Errorf("got this status, want a guard only without programs on the veth:\n%s", out)
			}

			protect(t, l, "--accept", "traffic")
			if out, _ := bulkhead(t, l, "", "policy", "get", "shop/web"); !strings.Contains(out, "dnsName: pay.example") || strings.Contains(out, "198.51.100.10") {
				t.Errorf("got this policy, want the name instead of its address:\n%s", out)
			}
			zone.Store("pay.example.", "198.51.100.11")
			protect(t, l, "--lookups")
			if resolved, connected := callName(t, l, "pay.example."); !connected {
				t.Errorf("an allowed name that has moved: got resolved %t and no connection, want a connection", resolved)
			}
			if resolved, _ := callName(t, l, "other.example."); resolved {
				t.Error("another name was resolved, want it denied")
			}
		})
	}
}

// TestProbeOfNames makes the calls of "doctor --probe" that depend on DNS names, under a policy like the probe's.
func TestProbeOfNames(t *testing.T) {
	t.Parallel()
	l := up(t, Options{Manifests: withResolver, AllowDNS: true, Mode: "enforce", Datapath: bpfpath.Socket})
	var zone sync.Map
	zone.Store("outside.shop.svc.cluster.local.", "198.51.100.213")
	zone.Store("other.shop.svc.cluster.local.", "198.51.100.214")
	serveZone(t, l, &zone)
	dial := func() string {
		const calls = `[{"protocol": "name", "address": "outside.shop.svc.cluster.local.:8080"}, {"protocol": "lookup", "address": "10.9.0.6:53"},
			{"protocol": "name", "address": "other.shop.svc.cluster.local.:8080"}]`
		out, _ := l.Exec(t.Context(), "shop/web", User, filepath.Join(l.Bin, "bulkhead"), "probe-agent", "dial", calls) // the output has the results
		return out
	}
	if got := dial(); !strings.HasPrefix(got, `["","",""]`) {
		t.Errorf("without a policy: got %s, want no failure", got)
	}

	const policy = `{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: names, namespace: shop}, spec: {podSelector: {}, ` +
		`policyTypes: [Egress], lookups: {}, onDeny: Reject, egress: [{to: [{dnsName: outside.shop.svc.cluster.local}]}, {to: [{network: cluster}]}]}}`
	bulkhead(t, l, policy, "policy", "apply", "-f", "-", "--yes", "--wait=1m")
	if got := dial(); !strings.HasPrefix(got, `["","answered before it reached the server","write udp`) {
		t.Errorf("with the policy: got %s, want only the allowed name to pass", got)
	}
	awaitText(t, l, `"verdict": "allow", "policy": "allow"`, "explain", "shop/web", "outside.shop.svc.cluster.local", "UDP/8080", "-o", "json")
}
