package main

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// clusterWord matches a stored name, or a pod or a node.
var clusterWord = regexp.MustCompile(`(?i)default/\S+|(^|\s)(pods?|nodes?)\b`)

// startPlain starts a container of "docker run".
func (h *liveHost) startPlain(name string) {
	h.addrs[name] = netip.AddrFrom4([4]byte{10, 89, 0, byte(len(h.addrs) + 2)})
	h.node.Index.Upsert(identity.Workload{
		ID: name, Namespace: "default", Name: name, Service: identity.Service{Namespace: "default", Name: name},
		Addrs: []netip.Addr{h.addrs[name]}, Labels: identity.Labels{directory.ContainerLabel: name},
		Local: true, Source: identity.SourceCNI, Since: time.Now().Add(-time.Hour),
	})
}

// TestEverydayCommandsSpeakOfContainers also runs the commands that an alert prints, which have the translated names.
func TestEverydayCommandsSpeakOfContainers(t *testing.T) {
	t.Parallel()
	for client, server := range map[string]string{"photos/web": "photos/db", "photos/cron": "store", "monitor": "store"} {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			followAlert(t, client, server)
		})
	}
}

func TestPlanNamesPlainContainers(t *testing.T) {
	t.Parallel()
	h := newLiveHost(t, true)
	h.start("photos/db")
	h.startPlain("backup")
	h.call(flow.NewConnection, "backup", "photos/db")

	_, out := h.run("protect -A --accept traffic,start --dry-run")
	if !strings.Contains(out, "\nbackup  photos/db TCP/80\n") || clusterWord.MatchString(out) {
		t.Errorf("got\n%s\nwant the call of backup, in the words of a host", out)
	}
}

func TestExposureNamesTheProxyOfAClosedHost(t *testing.T) {
	t.Parallel()
	h := newLiveHost(t, true)
	h.startPlain("broker")
	broker := *h.node.Index.View().Workload("broker")
	broker.HostPorts = []identity.HostPort{{Protocol: identity.TCP, Port: 1883, Target: 1883, Published: true}}
	h.node.Index.Upsert(broker)
	h.node.Index.SetNode([]netip.Addr{netip.MustParseAddr("192.0.2.1")})

	for _, allowNode := range []bool{true, false} {
		h.write("broker.yaml", fmt.Sprintf(`{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: broker},
  spec: {podSelector: {}, policyTypes: [Ingress], allowNode: %t}}`, allowNode))
		h.must("policy apply --yes --mode enforce -f DIR/broker.yaml")
		if out := h.must("exposure broker"); strings.Contains(out, "docker-proxy") == allowNode {
			t.Errorf("with allowNode %t: got\n%s", allowNode, out)
		}
	}
}

func followAlert(t *testing.T, client, server string) {
	u := &user{liveHost: newLiveHost(t, true)}
	nodetest.Run(t, u.node.Alerting.Run, u.node.History.Run)
	for _, name := range []string{client, server} {
		if strings.Contains(name, "/") {
			u.start(name)
		} else {
			u.startPlain(name)
		}
	}
	u.node.Index.SetNode([]netip.Addr{netip.MustParseAddr("192.0.2.1")})
	u.isolate(server, "--mode enforce")
	u.attempt(u.addrs[client], server, 81, flow.Denied, policy.Deny)
	wait.Text(t, "the alert", client+" was blocked from calling "+server+" on TCP/81", func() string { return u.must("alerts") })
	id := strings.TrimSpace(u.must("alerts -o name"))

	check := func(line string) string {
		t.Helper()
		out := u.must(line)
		if word := clusterWord.FindString(strings.ReplaceAll(out, "built-in node", "" /* the name of a rule */)); word != "" {
			t.Errorf("%s: got %q, want the words of a host:\n%s", line, word, out)
		}
		return out
	}
	printed := regexp.MustCompile(`If you expect them: bulkhead (allow \S+ \S+)\n`).FindStringSubmatch(check("alerts show " + id + " --details"))
	if printed == nil || !strings.HasSuffix(printed[1], " "+server+":TCP/81") {
		t.Fatalf("got the command %q, want one for %s", printed, server)
	}
	if out := check(printed[1]); !strings.HasPrefix(out, "Now allowed: calls to "+server+" from "+client+" on TCP/81\nDone. To revert") {
		t.Errorf("%s: got\n%s\nwant the call, and how to revert it", printed[1], out)
	}

	call := client + " " + server + " 82"
	for _, flags := range []string{"", " --details"} {
		for _, line := range []string{
			"status", "alerts --all", "alerts show " + id, "exposure", "exposure " + server, "exposure --since 1h",
			"allow " + call, "deny " + call, "undo --yes", "undo --yes",
		} {
			check(line + flags)
		}
	}
}
