package declared

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

type hookCluster struct {
	*identity.Index
	pods byte
}

func newHookCluster(ports ...identity.ServicePort) *hookCluster {
	s := identity.KubeService{Namespace: "shop", Name: "hook", Selector: identity.Labels{"app": "hook"}, Ports: ports}
	s.Addrs = []netip.Addr{netip.MustParseAddr("10.96.0.2")}
	c := &hookCluster{Index: identity.NewIndex("worker")}
	c.SetServices([]identity.KubeService{s})
	return c
}

func (c *hookCluster) start(name, portName string, port uint16, moreLabel string) {
	c.pods++
	c.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name + "-0", Service: identity.Service{Namespace: "shop", Name: name},
		Labels: identity.Labels{"app": "hook", moreLabel: name}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 1, 0, c.pods})},
		Ports: []identity.ContainerPort{{Name: portName, Protocol: identity.TCP, Port: port}}, Source: identity.SourceKube})
	c.View()
}

func (c *hookCluster) end(name string) {
	c.Withdraw(name, identity.SourceKube)
	c.View()
}

func (c *hookCluster) expectAdmitted(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	hook := Reference{Service: identity.Service{Namespace: "shop", Name: "hook"}, Port: 443}
	for _, d := range AddAPIServer(nil, nil, c.View(), []Reference{hook}) {
		got = append(got, d.Server.Service.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the API server may call %v, want %v", got, want)
	}
}

var (
	numberedHook = identity.ServicePort{Name: "hook", Port: 443, Target: 9443}
	namedHook    = identity.ServicePort{Name: "hook", Port: 443, TargetName: "https"}
)

func TestWebhookWithCanaryMoves(t *testing.T) {
	c := newHookCluster(numberedHook)
	c.start("stable", "https", 9443, "track")
	c.start("canary", "https", 9443, "track")
	c.end("stable")
	c.end("canary")
	c.expectAdmitted(t, "canary", "stable")
}

// The Jobs of a chart often have the labels that its Service selects.
func TestWebhookOutranksAJobAfterARestart(t *testing.T) {
	c := newHookCluster(numberedHook)
	labels, now := identity.Labels{"app": "hook"}, time.Now()
	c.Hear(identity.Remembered{Namespace: "shop", Name: "hook", Labels: labels, Last: now.Add(-5 * time.Hour)})
	c.Hear(identity.Remembered{Namespace: "shop", Name: "certgen", Labels: labels, Runs: true, Last: now})
	c.expectAdmitted(t, "hook")
}

func TestWebhookOutranksAJobThatEndsLater(t *testing.T) {
	c := newHookCluster(numberedHook)
	c.start("hook", "https", 9443, "track")
	c.start("certgen", "", 0, "job-name")
	c.end("hook")
	c.end("certgen")
	c.expectAdmitted(t, "hook")
}

func TestWebhookTakesThePodOfItsOwnPort(t *testing.T) {
	c := newHookCluster(identity.ServicePort{Name: "metrics", Port: 80, TargetName: "metrics"}, namedHook)
	c.start("hook", "https", 9443, "track")
	c.start("exporter", "metrics", 8080, "track")
	c.end("hook")
	c.end("exporter")
	c.expectAdmitted(t, "hook")
}

func TestUnreadyWebhookMoves(t *testing.T) {
	c := newHookCluster(namedHook)
	c.start("hook", "https", 9443, "track")
	w := *c.View().Workloads[0]
	w.Unready = true
	c.Upsert(w)
	c.expectAdmitted(t, "hook")
	c.end("hook")
	c.expectAdmitted(t, "hook")
}

func TestWebhookMovesWhileAnotherPodRuns(t *testing.T) {
	c := newHookCluster(numberedHook)
	c.start("canary", "https", 9443, "track")
	c.Upsert(identity.Workload{ID: "stable", Namespace: "shop", Name: "stable-0", Service: identity.Service{Namespace: "shop", Name: "stable"},
		Labels: identity.Labels{"app": "hook"}, Source: identity.SourceKube})
	c.expectAdmitted(t, "canary", "stable")
}

func TestWebhookMovesWhileAJobRuns(t *testing.T) {
	c := newHookCluster(numberedHook)
	c.start("hook", "https", 9443, "track")
	c.start("certgen", "", 0, "job-name")
	c.end("hook")
	c.expectAdmitted(t, "certgen", "hook")
}
