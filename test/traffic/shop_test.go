package traffic

import (
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func (s shop) setApp(app string, pods ...string) {
	s.t.Helper()
	for _, name := range pods {
		s.objects.pod(name).app = app
	}
	s.update()
}

// restart stops the client's daemon, runs meanwhile, and starts the daemon again.
func (s shop) restart(meanwhile func()) {
	s.t.Helper()
	must(s.t, s.StopDaemon("n1"))
	meanwhile()
	must(s.t, s.StartDaemon(s.t.Context(), "n1"))
	s.sync()
}

// open opens each of the calls to each of the servers.
func (s shop) open(servers ...string) (out []*connection) {
	s.t.Helper()
	for _, server := range servers {
		for _, x := range s.calls {
			conn := s.connect(x, server)
			s.t.Cleanup(func() { conn.Close() })
			out = append(out, conn)
		}
	}
	return out
}

func (s shop) expectAlive(list []*connection) {
	s.t.Helper()
	must(s.t, each(list, func(c *connection) error { return c.alive(patience) }))
}

// expectEnded checks that TCP connections were aborted, and that UDP flows no longer reach their server.
func (s shop) expectEnded(list []*connection) {
	s.t.Helper()
	must(s.t, each(list, func(c *connection) error {
		wait := shortWait
		if c.network == "tcp" {
			wait = patience
		}
		if name, err := c.echo(wait); name == c.server || c.network == "tcp" && !errors.Is(err, unix.ECONNABORTED) {
			return fmt.Errorf("%s at %s was not ended: answered by %q, error %v", c.call, c.server, name, err)
		}
		return nil
	}))
}

// recorded returns an error unless the client's node has a flow from web to each address of a pod.
func (s shop) recorded(event, verdict, server string) error {
	flows, err := s.daemons[0].Flows(s.t.Context(), api.FlowQuery{Verdict: verdict, Limit: 1000})
	for _, v6 := range []bool{false, true} {
		to := s.objects.pod(server).addr(v6)
		if err == nil && !slices.ContainsFunc(flows, func(f api.Flow) bool {
			return f.Event == event && f.Workload == "shop/web" && f.ServerIP == to.Addr().String() && f.Port == to.Port()
		}) {
			err = fmt.Errorf("no %s flow to %s in %+v", event, to, flows)
		}
	}
	return err
}

// expectNoDenial checks the flows that precede a new, allowed one.
func (s shop) expectNoDenial() {
	s.t.Helper()
	marker := call{"web", "tcp", netip.AddrPortFrom(s.objects.pod("near").addr(false).Addr(), uint16(1000+s.syncs))}
	s.expect([]call{marker}, refused)
	eventually(s.t, func() error {
		flows, err := s.daemons[0].Flows(s.t.Context(), api.FlowQuery{Limit: 1000})
		must(s.t, err)
		if i := slices.IndexFunc(flows, func(f api.Flow) bool { return f.Verdict != "allow" }); i >= 0 {
			s.t.Fatalf("unexpected flow %+v", flows[i])
		}
		if !slices.ContainsFunc(flows, func(f api.Flow) bool { return f.Workload == "shop/web" && f.Port == marker.to.Port() }) {
			return fmt.Errorf("no flow %s", marker)
		}
		return nil
	})
}

func (s shop) expectNodeFilter(want bool) {
	s.t.Helper()
	eventually(s.t, func() error {
		if got := strings.Contains(s.onNode("nft list ruleset inet"), "bulkhead-service-backends"); got != want {
			return fmt.Errorf("the node has a backend filter: %t, want %t", got, want)
		}
		return nil
	})
}

// onNode runs a script on the client's node.
func (s shop) onNode(script string) string {
	s.t.Helper()
	var out []byte
	if err := s.Inside("n1", func() (err error) {
		out, err = exec.Command("sh", "-ec", script).CombinedOutput()
		return err
	}); err != nil {
		s.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}
