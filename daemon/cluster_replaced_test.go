package daemon

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestReplacedNode: a machine without the state of the one before is let in under its name if its Node object is new,
// too, and else refused.
func TestReplacedNode(t *testing.T) {
	t.Parallel()
	for name, made := range map[string]time.Duration{"new object": time.Hour, "old object": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newClusterLab(t, 2)
			server, config := l.nodes[0].serveAPI()
			putNode := func(created time.Time) {
				server.Apply(t, fmt.Sprintf("apiVersion: v1\nkind: Node\nmetadata: {name: %s, creationTimestamp: %q}\n"+
					"status: {addresses: [{type: InternalIP, address: %s}]}", l.nodes[1].name, created.UTC().Format(time.RFC3339), l.addr(1)))
			}
			l.lines = config
			a := l.start(0)
			l.lines = ""
			b := l.start(1)
			web := l.nodes[1].pod("web-1")
			b.add(web)
			a.knows("web-1")
			b.stop()
			member := func() string {
				s, err := a.client.ClusterStatus(ctx)
				a.n.must(err)
				for _, m := range s.Members {
					if m.Node == l.nodes[1].name {
						return m.State
					}
				}
				return "none"
			}
			eventually(t, "the other node is dead", func() error {
				if is := member(); is != "dead" {
					return errors.New(is)
				}
				return nil
			})
			a.n.must(os.Remove(filepath.Join(l.nodes[1].dir, "state", "node.key")))
			putNode(time.Now().Add(made))
			l.start(1)
			eventually(t, "the new machine is let in, or told of", func() error {
				alerts, err := a.client.Alerts(ctx, "cluster", 10)
				a.n.must(err)
				is := member()
				if made > 0 && is == "alive" && len(alerts) == 0 || made < 0 && is != "alive" && len(alerts) > 0 {
					return nil
				}
				return fmt.Errorf("%s, alerts %s", is, alerts)
			})
			entries, err := a.client.Audit(ctx, 10)
			a.n.must(err)
			if forgot := slices.ContainsFunc(entries, func(e api.AuditEntry) bool { return e.Action == "cluster forget" }); forgot != (made > 0) {
				t.Errorf("the old machine was forgotten: %v", forgot)
			}
		})
	}
}

// TestRemovedNode verifies that there is no warning about a node that was removed from Kubernetes, as by an autoscaler.
func TestRemovedNode(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	server, config := l.nodes[0].serveAPI()
	object := "apiVersion: v1\nkind: Node\nmetadata: {name: " + l.nodes[1].name + "}"
	server.Apply(t, object)
	l.lines = config
	a := l.start(0)
	l.lines = ""
	b := l.start(1)
	members := func(want string) func() error {
		return func() error {
			s, err := a.client.Status(ctx)
			if err == nil && fmt.Sprint(s.Cluster.Alive, len(s.Cluster.Dead)) != want {
				err = fmt.Errorf("%+v", s.Cluster)
			}
			return err
		}
	}
	eventually(t, "both are members", members("2 0"))
	b.stop()
	eventually(t, "one is missed", members("1 1"))
	server.Delete(t, object)
	eventually(t, "it is missed no more", members("1 0"))
}

// TestHostChangesAddress verifies that a host is reached at its new address, without a restart and without an alert.
func TestHostChangesAddress(t *testing.T) {
	t.Parallel()
	l := newClusterLab(t, 2)
	l.detect = true
	a, b := l.start(0), l.start(1)
	moving := l.nodes[1]
	b.add(moving.pod("web-1"))
	a.knows("web-1")

	next := l.addr(100)
	change := fmt.Sprintf("ip addr del %s/24 dev lan0 && ip addr add %s/24 dev lan0", l.addr(1), next)
	moving.must(exec.Command("nsenter", "--net=/run/netns/"+moving.name, "sh", "-c", change).Run())
	eventually(t, "the host answers at its new address", func() error {
		s, err := a.client.ClusterStatus(ctx)
		a.n.must(err)
		hasMoved := func(m api.ClusterMember) bool {
			return m.Address == next.String()+":7946" && m.State == "alive" && m.Error == ""
		}
		if !slices.ContainsFunc(s.Members, hasMoved) {
			return fmt.Errorf("%+v", s.Members)
		}
		return nil
	})

	b.add(moving.pod("web-2"))
	a.knows("web-2")
	for _, p := range []*process{a, b} {
		if alerts, err := p.client.Alerts(ctx, "cluster", 10); err != nil || len(alerts) > 0 {
			t.Errorf("got the alerts %s, %v; want none", alerts, err)
		}
	}
}
