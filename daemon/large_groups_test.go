package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// blocklistLab has a pod, and two hosts that Bulkhead does not know.
type blocklistLab struct {
	*testing.T
	n              *node
	d              *process
	web, bad, good *pod
}

func newBlocklistLab(t *testing.T, bridgeNetfilter string, config ...string) *blocklistLab {
	l := &blocklistLab{T: t, n: newNode(t)}
	l.run(l.n.name, "sysctl -qw net.bridge.bridge-nf-call-iptables="+bridgeNetfilter+" net.bridge.bridge-nf-call-ip6tables=1")
	l.web = l.n.pod("web-1")
	l.bad = l.n.podAt("bad", netip.MustParseAddr("203.0.113.5"), netip.MustParseAddr("2001:db8:ffff::5"))
	l.good = l.n.podAt("good", netip.MustParseAddr("203.0.113.9"), netip.MustParseAddr("2001:db8:ffff::9"))
	for _, p := range []*pod{l.web, l.bad, l.good} {
		l.run(p.nsName, "ip route add default dev eth0; ip -6 route add default dev eth0")
		p.serve(80)
		p.serve(443)
	}
	l.run(l.n.name, "ip route add default dev br0")
	l.run(l.n.name, "nft 'add table ip proxy; add chain ip proxy out { type nat hook postrouting priority 100; }'")
	l.d = l.n.start(config...)
	l.d.add(l.web)
	return l
}

func (l *blocklistLab) run(namespace, script string) string {
	l.Helper()
	out, err := exec.Command("ip", "netns", "exec", namespace, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		l.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// largeGroup returns a group with some CIDRs, among so many others.
func largeGroup(others int, cidrs ...string) api.File {
	for i := range others {
		cidrs = append(cidrs, fmt.Sprintf("2001:db8:1:%x::/64", 2*i)) // not adjacent
	}
	const format = `{apiVersion: bulkhead.dev/v1alpha1, kind: AddressGroup, metadata: {name: blocked}, spec: {cidrs: ["%s"]}}`
	return api.File{Name: "group.yaml", Data: fmt.Sprintf(format, strings.Join(cidrs, `", "`))}
}

func globalPolicy(name, spec string) api.File {
	const format = "{apiVersion: bulkhead.dev/v1alpha1, kind: GlobalPolicy, metadata: {name: %s}, spec: {namespaceSelector: {}, %s}}"
	return api.File{Name: name + ".yaml", Data: fmt.Sprintf(format, name, spec)}
}

var (
	withBad    = largeGroup(state.LargeGroup, "203.0.113.4/30", "2001:db8:ffff::4/126")
	denyEgress = globalPolicy("blocklist", "isolate: false, egress: [{action: Deny, to: [{addressGroup: blocked}]}]")
)

// want checks TCP and UDP in both families.
func (l *blocklistLab) want(when string, from, to *pod, port int, allowed bool) {
	l.Helper()
	for _, a := range []netip.Addr{to.v4, to.v6} {
		var tcp, udp error
		if allowed {
			tcp = from.reaches(a, port)
			udp = from.verifies(a, port, soon())
		} else {
			tcp = in(from.ns, func() error {
				dialer := net.Dialer{Deadline: silence()}
				c, err := dialer.Dial("tcp", netip.AddrPortFrom(a, uint16(port)).String())
				if err != nil {
					return err
				}
				return c.Close()
			})
			udp = from.verifies(a, port, silence())
		}
		if (tcp == nil) != allowed || (udp == nil) != allowed {
			l.Errorf("%s: %s to %s port %d: TCP: %v, UDP: %v; want allowed: %v", when, from.name, a, port, tcp, udp, allowed)
		}
	}
}

// wantCopies checks how many tables of the node and of the pod have the group.
func (l *blocklistLab) wantCopies(when string, onNode, inPod int) {
	l.Helper()
	eventually(l.T, when, func() error {
		count := func(ns string) int { return strings.Count(l.run(ns, "nft list ruleset"), "2001:db8:1:6::") }
		if node, pod := count(l.n.name), count(l.web.nsName); node != onNode || pod != inPod {
			return fmt.Errorf("the node has the group %d times and the pod %d times", node, pod)
		}
		return nil
	})
}

func TestLargeGroupEgress(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "1", "defaultMode: enforce")
	l.d.apply("", largeGroup(state.LargeGroup), denyEgress)
	revoked, err := l.web.dial(l.bad.v4, 80)
	l.n.must(err)
	defer revoked.Close()

	l.d.apply("", withBad)
	l.n.must(revoked.SetDeadline(soon()))
	if _, err := revoked.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNABORTED) {
		t.Errorf("reading from a revoked connection: %v", err)
	}
	l.wantCopies("shared", 1, 0)
	l.want("denied", l.web, l.bad, 443, false)
	l.want("outside the group", l.web, l.good, 80, true)
	l.want("responses to a member", l.bad, l.web, 80, true)
	l.d.wantAlert(alert.DeniedBy, "an alert for a new connection", func(a alert.Alert) bool {
		return (a.Port == 443 || strings.Contains(a.Reason, "/443")) && a.Breaks == "rule blocklist egress[0]"
	})
	trace, text := l.d.trace(api.TraceRequest{Client: "shop/web-1", Server: l.bad.v4.String(), Protocol: "TCP", Port: 80})
	if !trace.Agrees || trace.Outcome != api.FateDrop {
		t.Errorf("trace: %s", text)
	}

	l.d.apply("", globalPolicy("partner", "priority: 1, isolate: false, egress: [{to: [{ipBlock: {cidr: 203.0.113.5/32}}, "+
		"{ipBlock: {cidr: '2001:db8::/32'}}], ports: [{port: 443}, {protocol: UDP, port: 443}]}]"))
	l.want("an earlier Allow", l.web, l.bad, 443, true)
	l.d.kill()
	l.want("without a daemon", l.web, l.bad, 80, false)
	l.d = l.n.start("defaultMode: enforce")
	l.want("after a restart", l.web, l.bad, 80, false)
	l.wantCopies("after a restart", 1, 0)

	l.d.mode("*", "learn")
	l.want("learn", l.web, l.bad, 80, true)
	l.wantCopies("learn", 0, 0)
}

func TestLargeGroupIngressAndReject(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "1", "defaultMode: enforce", "onDeny: Reject")
	revoked, err := l.bad.dial(l.web.v4, 443)
	l.n.must(err)
	defer revoked.Close()
	l.d.apply("", withBad, globalPolicy("blocklist", "isolate: false, ingress: [{action: Deny, from: [{addressGroup: blocked}]}]"))
	l.n.must(revoked.SetDeadline(soon()))
	if _, err := revoked.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("reading from a revoked connection: %v", err)
	}
	l.wantCopies("shared", 1, 0)
	l.want("denied", l.bad, l.web, 80, false)
	l.want("outside the group", l.good, l.web, 80, true)
	l.want("responses of a member", l.web, l.bad, 80, true)
	l.d.wantAlert(alert.DeniedBy, "an alert for a new connection", func(a alert.Alert) bool {
		return (a.Port == 80 || strings.Contains(a.Reason, "/80")) && a.Breaks == "rule blocklist ingress[0]"
	})
	if err := l.bad.reaches(l.web.v4, 80); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("ingress is not rejected: %v", err)
	}
	l.d.apply("", denyEgress)
	if err := l.web.reaches(l.bad.v6, 80); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("egress is not rejected: %v", err)
	}
}

func TestLargeGroupAlertMode(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "0", "defaultMode: alert")
	l.d.apply("", withBad, denyEgress)
	l.want("alert", l.web, l.bad, 80, true)
	l.d.wantAlert(alert.DeniedBy, "an alert that names the rule", func(a alert.Alert) bool {
		return a.Verdict == policy.Alert && a.Breaks == "rule blocklist egress[0]"
	})
	l.wantCopies("alert", 0, 0)
	if trace, text := l.d.trace(api.TraceRequest{Client: "shop/web-1", Server: l.bad.v4.String(), Protocol: "TCP", Port: 80}); !trace.Agrees {
		t.Errorf("trace: %s", text)
	}
}

// Without br_netfilter the node does not see bridged packets, so the pod and its guard have copies.
func TestLargeGroupCopies(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "0", "defaultMode: enforce")
	l.d.apply("", withBad, denyEgress)
	l.wantCopies("copied", 1, 1)
	l.want("denied", l.web, l.bad, 80, false)

	var ports []string
	for i := range 256 {
		ports = append(ports, fmt.Sprintf("{port: %d}", 1000+2*i))
	}
	costly := globalPolicy("costly", "isolate: false, egress: [{action: Deny, to: [{addressGroup: blocked}], ports: ["+strings.Join(ports, ", ")+"]}]")
	request := api.ApplyRequest{Files: []api.File{costly, largeGroup(8*state.LargeGroup + 1)}}
	preview, err := l.d.client.Preview(ctx, request)
	if err != nil || !slices.ContainsFunc(preview.Warnings, func(w string) bool { return strings.Contains(w, "about 514 MiB") }) {
		t.Errorf("the preview does not state the cost: %q, %v", preview.Warnings, err)
	}
	l.d.refuses(request, api.BadRequest, "would exhaust a node")
	l.want("after the refusal", l.web, l.bad, 80, false)

	// A policy directory, like the Kubernetes API, cannot be refused, so the workload keeps its rules.
	l.d.do(api.ApplyRequest{Do: api.DoDelete, Files: []api.File{denyEgress}})
	l.d.apply("", globalPolicy("small", "isolate: false, egress: [{action: Deny, to: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: '::/0'}}]}]"))
	other := strings.ReplaceAll(costly.Data+"\n---\n"+request.Files[1].Data, "blocked", "other")
	l.n.must(os.WriteFile(filepath.Join(l.n.dir, "policies", "costly.yaml"), []byte(other), 0o644))
	l.d.awaitError(l.web, "keeps its active rules")
	l.wantCopies("over the limit", 0, 0)
	l.want("over the limit", l.web, l.bad, 80, false)
}

// The node tracks a datagram even if the workload's rules then drop it, so it must not take every reply for a response.
func TestLargeGroupDatagrams(t *testing.T) {
	t.Parallel()
	l := newBlocklistLab(t, "1", "defaultMode: enforce")
	l.d.apply("", largeGroup(state.LargeGroup), denyEgress, globalPolicy("server",
		"ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: '::/0'}}], ports: [{port: 80}, {protocol: UDP, port: 80}]}]"))
	listen := func(p *pod, port uint16) (c *net.UDPConn) {
		l.n.must(in(p.ns, func() (err error) {
			c, err = net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.v4, port)))
			return err
		}))
		t.Cleanup(func() { c.Close() })
		return c
	}
	send := func(when string, from, to *net.UDPConn, want bool) {
		_, err := from.WriteTo([]byte("x"), to.LocalAddr())
		l.n.must(errors.Join(err, to.SetReadDeadline(map[bool]time.Time{true: soon(), false: silence()}[want])))
		if _, err := to.Read(make([]byte, 1)); (err == nil) != want {
			t.Errorf("%s: from %s: %v; want delivered: %v", when, from.LocalAddr(), err, want)
		}
	}
	client, server := listen(l.web, 5000), listen(l.bad, 5000)
	send("before", client, server, true)
	send("before", server, client, true)
	l.d.apply("", withBad)
	send("revoked", client, server, false)
	send("revoked", server, client, false)

	closed, caller := listen(l.web, 5001), listen(l.bad, 5001)
	send("a denied request", caller, closed, false)
	send("its reply", closed, caller, false)
	l.want("an allowed request", l.bad, l.web, 80, true)
}
