package traffic

import (
	"os"
	"path/filepath"
	"slices"
)

// publish gives the objects to both clusters.
func (d *differential) publish() {
	d.proxy.Lock()
	defer d.proxy.Unlock()
	must(d.t, each([]*cluster{d.plain, d.bulkhead}, (*cluster).publish))
}

func (d *differential) changePod(p *pod, change func()) {
	change()
	d.t.Logf("%s: pod %+v", d.mode, *p)
	d.publish()
	d.bulkhead.sync()
}

// somePod picks a running pod. scale always leaves one.
func (d *differential) somePod() *pod { return pick(d.random, d.running()) }

func (d *differential) running() []*pod {
	return slices.DeleteFunc(slices.Clone(d.objects.pods[fixedCount:]), func(p *pod) bool { return p.deleted })
}

// scale deletes a pod or starts it again. It is ready only while it runs.
func (d *differential) scale() {
	p := pick(d.random, d.objects.pods[fixedCount:])
	for !p.deleted && len(d.running()) == 1 {
		p = pick(d.random, d.objects.pods[fixedCount:])
	}
	start := p.deleted
	d.changePod(p, func() {
		p.deleted, p.unready = false, true
		d.publish()
		must(d.t, each([]*cluster{d.plain, d.bulkhead}, func(c *cluster) error {
			if start {
				return c.Attach(d.t.Context(), p.name)
			}
			return c.Detach(d.t.Context(), p.name)
		}))
		p.deleted, p.unready = !start, !start || p.app == "steady"
	})
}

func (d *differential) changeTrack() {
	p := d.somePod()
	others := slices.DeleteFunc([]string{"stable", "stable", "canary", "next"}, func(track string) bool { return track == p.track })
	d.changePod(p, func() { p.track = pick(d.random, others) })
}

// changeApp moves a pod to another Service. Behind the Service steady it is never ready, like a migration job.
func (d *differential) changeApp() {
	p := d.somePod()
	d.changePod(p, func() {
		p.app = pick(d.random, []string{"api", "db", "steady"})
		p.unready = p.app == "steady"
	})
}

func (d *differential) changeReadiness() {
	p := d.somePod()
	d.changePod(p, func() { p.unready = !p.unready || p.app == "steady" })
}

func (d *differential) changeService() {
	s := pick(d.random, d.objects.services[1:])
	if s.endpoint != nil {
		s.endpoint = d.somePod()
	} else {
		s.app = pick(d.random, []string{"api", "db"})
	}
	d.t.Logf("%s: Service %s has %v", d.mode, s.name, d.objects.backends(s))
	d.publish()
	d.bulkhead.sync()
}

// restart stops or kills a daemon, and also compares the clusters while it is down.
func (d *differential) restart() {
	node := pick(d.random, nodes)
	d.t.Logf("%s: restart %s", d.mode, node)
	must(d.t, pick(d.random, []func(string) error{d.bulkhead.StopDaemon, d.bulkhead.KillDaemon})(node))
	d.compare()
	must(d.t, d.bulkhead.StartDaemon(d.t.Context(), node))
	d.bulkhead.sync()
}

// smallLimit runs a daemon for a while with a limit that its workloads exceed.
func (d *differential) smallLimit() {
	node := pick(d.random, nodes)
	d.t.Logf("%s: small maxEntries on %s", d.mode, node)
	file := filepath.Join(d.bulkhead.Node(node).Dir, "config.yaml")
	config, err := os.ReadFile(file)
	must(d.t, err)
	restartWith := func(config string) {
		must(d.t, os.WriteFile(file, []byte(config), 0o644))
		must(d.t, d.bulkhead.StopDaemon(node))
		must(d.t, d.bulkhead.StartDaemon(d.t.Context(), node))
		d.bulkhead.sync()
	}
	restartWith(string(config) + "maxEntries: 8\n")
	d.compare()
	restartWith(string(config))
}
