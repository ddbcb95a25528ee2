package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// bulkhead runs the command line against the first node. Steps that remain are no error.
func bulkhead(t *testing.T, l *Lab, input string, args ...string) (output string, done bool) {
	t.Helper()
	const exitNotYet = 4
	cmd := exec.CommandContext(t.Context(), filepath.Join(l.Bin, "bulkhead"), args...)
	cmd.Env, cmd.Stdin = append(cmd.Environ(), "BULKHEAD_SOCKET="+l.Socket()), strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState.ExitCode() != exitNotYet {
		t.Fatalf("bulkhead %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err == nil
}

// awaitText waits until the output of a command has a text.
func awaitText(t *testing.T, l *Lab, text string, args ...string) {
	t.Helper()
	var out string
	has := func() error {
		if out, _ = bulkhead(t, l, "", args...); !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return errors.New("not yet")
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if wait.Every(ctx, 500*time.Millisecond, has) != nil {
		t.Errorf("bulkhead %s: got\n%s\nwant %q", strings.Join(args, " "), out, text)
	}
}

// allowBackends lets shop/a call only some apps.
func allowBackends(t *testing.T, l *Lab, apps string) {
	t.Helper()
	const policy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a, namespace: shop}, spec: {podSelector: {matchLabels: {app: a}},
		policyTypes: [Egress], egress: [{to: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [%s]}]}}]}]}}`
	bulkhead(t, l, strings.ReplaceAll(fmt.Sprintf(policy, apps), "\n\t\t", " "), "policy", "apply", "-f", "-", "--yes", "--wait=1m")
}

// setClientMode sets the mode of shop/a, and waits until the other node has applied it.
func setClientMode(t *testing.T, l *Lab, mode string) {
	t.Helper()
	c := api.NewClient(l.Socket())
	defer c.Close()
	r, err := c.Apply(t.Context(), api.ApplyRequest{Mode: mode, Services: []string{"shop/a"}, Wait: "1m"})
	if err != nil || slices.ContainsFunc(r.Nodes, func(n api.NodeForce) bool { return !n.InForce }) {
		t.Fatalf("mode %s: got %+v, %v; want it active on all nodes", mode, r.Nodes, err)
	}
}

// wantBackends checks who answers a client of the Service x, over each family and protocol.
func wantBackends(t *testing.T, l *Lab, when, client string, want ...string) {
	t.Helper()
	var probes []Probe
	for _, server := range []string{"10.96.0.9", "fd00:96::9"} {
		for _, protocol := range []string{"TCP", "UDP"} {
			probes = append(probes, slices.Repeat([]Probe{{Client: client, Server: server, Protocol: protocol, Port: Port{Number: 80}}}, 32)...)
		}
	}
	probes, err := l.Glance(t.Context(), probes)
	if err != nil {
		t.Fatal(err)
	}
	for group := range slices.Chunk(probes, 32) {
		var got []string
		for _, p := range group {
			if p.Answer != "" {
				got = append(got, p.Answer)
			}
		}
		slices.Sort(got)
		if got = slices.Compact(got); !slices.Equal(got, want) {
			t.Errorf("%s: %s calls %s over %s: got answers from %q, want %q", when, client, group[0].Server, group[0].Protocol, got, want)
		}
	}
}

// connectToFar opens connections to the Service x until one reaches the pod on the second node.
func connectToFar(t *testing.T, l *Lab) net.Conn {
	t.Helper()
	for range 64 {
		var c net.Conn
		if err := l.Inside("shop/a", func() (err error) { c, err = net.DialTimeout("tcp", "10.96.0.9:80", time.Minute); return err }); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		sockets, err := l.Exec(t.Context(), "shop/far", User, "cat", "/proc/net/tcp", "/proc/net/tcp6")
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(sockets, fmt.Sprintf(":%04X 01 ", netip.MustParseAddrPort(c.LocalAddr().String()).Port())) {
			return c
		}
	}
	t.Fatal("no connection reached shop/far")
	return nil
}

// TestDeniedBackendBehindBPF has a Service that is translated where no filter of the node sees it. The backends are in
// learn mode, and one is on another node.
func TestDeniedBackendBehindBPF(t *testing.T) {
	t.Parallel()
	l := up(t, Options{Manifests: fixture + spreadService, Mode: "learn", Datapath: bpfpath.Packet,
		Config: map[string]any{"cluster": map[string]any{"startWait": "5s"}}})
	open := connectToFar(t, l)
	allowBackends(t, l, "near")
	wantBackends(t, l, "nothing enforces", "shop/a", "shop/far", "shop/near")

	setClientMode(t, l, "enforce")
	wantBackends(t, l, "far is denied", "shop/a", "shop/near")
	wantBackends(t, l, "far is denied to another", "shop/b", "shop/far", "shop/near")
	awaitText(t, l, "each connection that is sent to a denied backend fails", "explain", "shop/a", "10.96.0.9", "80")
	_ = open.SetDeadline(time.Now().Add(time.Minute)) // it is open
	var timeout net.Error
	if _, err := io.ReadAll(open); errors.As(err, &timeout) && timeout.Timeout() {
		t.Error("the connection to the denied backend is still open")
	}
	second := api.NewClient(l.Node("n2").Socket())
	defer second.Close()
	wantFlow(t, second, netip.MustParseAddr("10.9.0.5"), "shop/far", false)

	if err := errors.Join(l.Detach(t.Context(), "shop/a"), l.Attach(t.Context(), "shop/a")); err != nil {
		t.Fatal(err)
	}
	wantBackends(t, l, "the client is new", "shop/a", "shop/near")
	allowBackends(t, l, "far")
	wantBackends(t, l, "near is denied", "shop/a", "shop/far")
	if out, _ := bulkhead(t, l, "", "status"); strings.Contains(out, "denied backends") {
		t.Errorf("got a warning about a backend that drops its client:\n%s", out)
	}

	// The denial outlasts the backend's daemon, but not for long: it may be out of date by then.
	allowBackends(t, l, "near")
	if err := l.KillDaemon("n2"); err != nil {
		t.Fatal(err)
	}
	wantBackends(t, l, "the daemon is killed", "shop/a", "shop/near")
	lease, err := l.Exec(t.Context(), "shop/far", Admin, "nft", "list", "set", "inet", "bulkhead", "service_lease")
	if err != nil || !strings.Contains(lease, "expires") {
		t.Errorf("got the lease %s, %v; want one that expires", lease, err)
	}
	for _, args := range [][]string{{"status"}, {"explain", "shop/a", "10.96.0.9", "80"}, {"exposure", "shop/a"}} {
		awaitText(t, l, "the daemon on the backend's node does not answer", args...)
	}
	if err := l.StartDaemon(t.Context(), "n2"); err != nil {
		t.Fatal(err)
	}
	setClientMode(t, l, "alert")
	wantBackends(t, l, "the client only alerts", "shop/a", "shop/far", "shop/near")
}

// TestUnfilteredBackendIsReported has a denied backend in the host network, which has no rules.
func TestUnfilteredBackendIsReported(t *testing.T) {
	t.Parallel()
	manifests := strings.Replace(fixture, "labels: {app: agent}", "labels: {app: agent, tier: x}", 1) + spreadService
	l := up(t, Options{Manifests: manifests, Mode: "enforce", Datapath: bpfpath.Packet})
	allowBackends(t, l, "near, far")
	for _, args := range [][]string{{"status"}, {"explain", "shop/a", "10.96.0.9", "80"}, {"exposure", "shop/a"}} {
		awaitText(t, l, "it can reach denied backends of Service shop/x (172.18.0.3:", args...)
	}
}

// TestRouterAddressIsShared gives a node the address from which Cilium's tunnel sends its calls.
func TestRouterAddressIsShared(t *testing.T) {
	t.Parallel()
	const nodes = `
---
{apiVersion: v1, kind: Node, metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 172.18.0.2}]}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 172.18.0.3}]}}
---
{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: b, namespace: shop}, spec: {podSelector: {matchLabels: {app: b}}, ingress: [{from: [{nodes: {}}]}]}}
`
	l := up(t, Options{Manifests: fixture + nodes})
	ip := func(args ...string) {
		t.Helper()
		if out, err := l.Exec(t.Context(), "n2", Admin, append([]string{"ip"}, args...)...); err != nil {
			t.Fatalf("ip %q: %v: %s", args, err, out)
		}
	}
	first := api.NewClient(l.Node("n1").Socket())
	defer first.Close()
	await := func(verdict string) {
		t.Helper()
		var x api.Explanation
		var err error
		if !wait.Within(time.Minute, func() bool {
			x, err = first.Explain(t.Context(), api.ExplainRequest{Client: "10.77.0.137", Server: "shop/b", Protocol: "TCP", Port: 8080})
			return err == nil && x.Verdict == verdict
		}) {
			t.Fatalf("a call from the router address: got %s as %s, %v; want %s", x.Verdict, x.Client, err, verdict)
		}
	}

	await("deny")
	ip("link", "add", "cilium_host", "type", "veth", "peer", "name", "cilium_net")
	ip("addr", "add", "10.77.0.137/32", "dev", "cilium_host")
	await("allow")
	ip("link", "del", "cilium_host")
	await("deny")
}
