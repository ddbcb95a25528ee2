package traffic

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// patience is how long the tests wait for an event that must happen.
const patience = 30 * time.Second

// cluster is a lab that runs some objects.
type cluster struct {
	*lab.Lab
	t               *testing.T
	objects         *objects
	daemons         []*api.Client // empty without Bulkhead
	syncs, revision int

	portsMu sync.Mutex
	ports   map[string]int // calls made, by client and protocol
}

func up(t *testing.T, o *objects, policies string, options lab.Options) *cluster {
	t.Helper()
	roottest.Need(t)
	options.Manifests = o.manifests() + "\n---\n" + policies
	l, err := lab.Up(t.Context(), options)
	must(t, err)
	t.Cleanup(func() { must(t, l.Down()) })
	c := &cluster{Lab: l, t: t, objects: o, ports: map[string]int{}}
	for _, n := range l.Nodes {
		if l.Bulkhead {
			d := api.NewClient(n.Socket())
			t.Cleanup(d.Close)
			c.daemons = append(c.daemons, d)
		}
	}
	c.update()
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	must(t, wait.Poll(patience, check))
}

// publish adds a pod that does not run, whose label shows which revision of the objects a daemon has read.
func (c *cluster) publish() error {
	c.revision++
	return c.Update(c.objects.manifests() + fmt.Sprintf(`
---
{apiVersion: v1, kind: Pod, metadata: {name: revision, namespace: test, labels: {app: revision, track: "%d"}}, status: {podIP: 10.9.1.99}}`, c.revision))
}

// update publishes the objects and waits until every node has applied them.
func (c *cluster) update() {
	c.t.Helper()
	must(c.t, c.publish())
	c.sync()
}

func (c *cluster) sync() {
	c.t.Helper()
	for _, d := range c.daemons {
		eventually(c.t, func() error { return c.current(d) })
	}
	for _, d := range c.daemons {
		// A change of mode returns when all the node's workloads are reconciled.
		c.syncs++
		_, err := d.SetMode(c.t.Context(), api.ServiceMode{Service: "shop/idle", Mode: []string{"learn", "alert"}[c.syncs%2]})
		must(c.t, err)
	}
}

// current returns an error until a daemon knows the running pods, their labels, and the Services that select them.
func (c *cluster) current(d *api.Client) error {
	list, err := d.Workloads(c.t.Context())
	if err != nil {
		return err
	}
	var got []string
	want := []string{fmt.Sprintf("revision:revision:%d:0", c.revision)}
	for _, w := range list {
		if len(w.Addrs) > 0 {
			got = append(got, fmt.Sprintf("%s:%s:%s:%d", w.Name, w.Labels["app"], w.Labels["track"], len(w.Fronts)))
		}
	}
	for _, p := range c.objects.pods {
		selecting := slices.DeleteFunc(slices.Clone(c.objects.services), func(s *service) bool { return s.deleted || s.app != p.app })
		if !p.deleted {
			want = append(want, fmt.Sprintf("%s:%s:%s:%d", p.name, p.app, p.track, len(selecting)))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s has the pods %v, want %v", d.Socket(), got, want)
	}
	return nil
}

func (c *cluster) setMode(mode string) {
	c.t.Helper()
	for _, d := range c.daemons {
		_, err := d.SetMode(c.t.Context(), api.ServiceMode{Service: "*", Mode: mode})
		must(c.t, err)
	}
	c.sync()
}
