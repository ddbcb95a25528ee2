package runtime

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const shopProject = `version: "3.8"
services:
  db: &service
    image: bb:1
    command: [/bin/nc, -ll, -p, "5432", -e, /bin/sh, -c, echo hello]
    stop_signal: SIGKILL
    deploy: {endpoint_mode: dnsrr}
  web: *service
  other: {<<: *service, deploy: {endpoint_mode: vip}}
`

func TestCompose(t *testing.T) {
	t.Parallel()
	needs(t, "docker-compose")
	d := newDocker(t)
	compose := []string{"env", "DOCKER_HOST=unix://" + d.path("docker.sock"), "docker-compose", "-p", "shop", "-f", d.write("shop.yaml", shopProject)}
	d.run(append(compose, "up", "-d")...)
	d.redeploy("default/shop-", func(service string) { d.run(append(compose, "up", "-d", "--force-recreate", service)...) })
}

func TestSwarm(t *testing.T) {
	t.Parallel()
	d := newDocker(t, "--live-restore=false") // Swarm refuses it
	d.docker("swarm", "init", "--advertise-addr", "192.0.2.254", "--listen-addr", "192.0.2.254")
	d.docker("stack", "deploy", "--resolve-image", "never", "-c", d.write("shop.yaml", shopProject), "shop")
	d.redeploy("default/shop_", func(service string) {
		d.docker("service", "update", "-d", "--force", "--no-resolve-image", "shop_"+service)
	})
	d.eventually("a warning about the virtual IP", func() error {
		s, err := d.api.Status(t.Context())
		if !strings.Contains(strings.Join(s.Warnings, "\n"), "with a virtual IP: shop_other;") {
			return errors.Join(err, fmt.Errorf("warnings: %q", s.Warnings))
		}
		return nil
	})
}

// redeploy learns and enforces that only web calls db, and checks that this still applies after each is replaced.
func (d *docker) redeploy(prefix string, replace func(service string)) {
	bulkhead := func(args ...string) string {
		return d.run(append([]string{filepath.Join(programsDir(d.t), "bulkhead"), "--socket", d.path("api.sock")}, args...)...)
	}
	call := func(client string) error {
		out, err := d.try(d.argv("exec", d.containerOf(prefix+client, ""), "/bin/nc", "-w", "1", "db", "5432")...)
		if !strings.Contains(out, "hello") {
			return fmt.Errorf("%s gets %q from db: %v", client, out, err)
		}
		return nil
	}
	bulkhead("mode", "--all", "learn", "--yes")
	d.containerOf(prefix+"db", "")
	d.eventually("the edge from web to db", func() error {
		callErr := call("web")
		g, err := d.api.Graph(d.t.Context())
		if !slices.ContainsFunc(g.Edges, func(e api.Edge) bool { return e.Client == prefix+"web" && e.Server == prefix+"db" }) {
			return errors.Join(callErr, err, fmt.Errorf("edges: %+v", g.Edges))
		}
		return nil
	})
	bulkhead("policy", "generate", "--out", d.path("generated"))
	bulkhead("policy", "apply", "-f", d.path("generated"), "--mode", "enforce", "--yes")
	bulkhead("mode", prefix+"other", "learn", "--yes") // so that db's rules decide
	for _, service := range []string{"web", "db"} {
		old := d.containerOf(prefix+service, "")
		replace(service)
		d.containerOf(prefix+service, old)
		d.eventually("web to reach db after "+service+" was replaced", func() error { return call("web") })
	}
	if call("other") == nil {
		d.t.Error("another service reaches the new db")
	}
	// An overlay interface has no guard, which is reported as for macvlan.
	if alerts := bulkhead("alerts", "--kind", "tamper"); strings.Count(alerts, prefix) > strings.Count(alerts, "AF_XDP") {
		d.t.Errorf("redeploying raised alerts: %s", alerts)
	}
}

// containerOf waits until a service has exactly one container, which has rules and is not old, and returns its ID.
func (d *docker) containerOf(service, old string) (id string) {
	d.t.Helper()
	d.eventually("a container of "+service, func() error {
		all, err := d.api.Workloads(d.t.Context())
		list := slices.DeleteFunc(slices.Clone(all), func(w api.Workload) bool { return w.Service != service })
		if len(list) != 1 || list[0].ID == old || list[0].Applied.IsZero() {
			return errors.Join(err, fmt.Errorf("workloads: %+v", all))
		}
		id = list[0].ID
		return nil
	})
	return id
}
