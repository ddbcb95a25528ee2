package story

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/dockertest"
)

// imitatedDocker runs Compose projects. It serves Docker's API, and makes the request of the wrapper of runc.
type imitatedDocker struct {
	w   *world
	api *dockertest.Engine
}

func newImitatedDocker(w *world) engine {
	api, err := dockertest.Serve(w.dir + "/docker.sock")
	must(err)
	return &imitatedDocker{w, api}
}

func (d *imitatedDocker) prepare() { d.w.hosts[0].config["docker"] = d.w.dir + "/docker.sock" }

// composeLabels returns the labels of a service's containers.
func composeLabels(s *service) map[string]string {
	if s.gitLab {
		return map[string]string{"com.gitlab.gitlab-runner.job.id": "1001"}
	}
	oneOff := "False"
	if s.job {
		oneOff = "True"
	}
	return map[string]string{
		"com.docker.compose.project": s.project, "com.docker.compose.service": s.name, "com.docker.compose.oneoff": oneOff,
		"app": s.app, "tier": s.tier,
	}
}

// imageLabels returns the labels of a service's image.
func imageLabels(s *service) map[string]string {
	project, name, isBuilt := strings.Cut(s.builtFor, "/")
	if !isBuilt {
		return map[string]string{}
	}
	return map[string]string{"com.docker.compose.project": project, "com.docker.compose.service": name, "com.docker.compose.version": "2.40.3"}
}

func composeName(p *pod) string {
	s := p.service
	if s.gitLab {
		return fmt.Sprintf("runner-t1zq8abc-project-42-concurrent-0-%.16s-%s", p.id, s.name)
	}
	if s.job {
		return fmt.Sprintf("%s-%s-run-%.12s", s.project, s.name, p.id)
	}
	return fmt.Sprintf("%s-%s-%d", s.project, s.name, p.serial)
}

func (d *imitatedDocker) start(p *pod) error {
	s := p.service
	p.name = composeName(p)
	mode, networks, ports := s.project+"_default", object{}, object{}
	if s.shares != nil {
		owner := s.shares.pods[0]
		mode, p.space = "container:"+owner.id, &space{pid: owner.pid}
	} else {
		d.w.wirePod(p)
		addresses := object{}
		for _, a := range p.addrs {
			addresses[map[bool]string{true: "IPAddress", false: "GlobalIPv6Address"}[a.Is4()]] = a
		}
		networks[mode] = addresses
	}
	if s.published {
		ports[fmt.Sprint(webPort, "/tcp")] = []object{{"HostPort": fmt.Sprint(30000 + p.serial)}}
	}

	resolvConf := fmt.Sprintln("nameserver", p.resolver)
	labels := imageLabels(s)
	maps.Copy(labels, composeLabels(s))
	inherited := []string{} // the wrapper sends it
	for key, value := range imageLabels(s) {
		if labels[key] == value {
			inherited = append(inherited, key)
		}
	}
	d.api.SetImage(p.id, imageLabels(s))
	container := object{
		"Id": p.id, "Name": "/" + p.name, "Image": p.id,
		"Inherited":       inherited,
		"Config":          object{"Labels": labels, "Image": s.app},
		"State":           object{"Running": true, "Pid": p.pid, "StartedAt": time.Now()},
		"HostConfig":      object{"NetworkMode": mode, "PortBindings": ports, "AutoRemove": s.job},
		"NetworkSettings": object{"Networks": networks, "Ports": ports},
		"ResolvConf":      resolvConf, "ResolvConfPath": writeFile(p.host.dir+"/"+p.name+".conf", []byte(resolvConf)),
	}
	if s.shares == nil {
		add := object{"command": "ADD", "containerID": p.id, "netns": p.path(), "ifName": "all", "runtimeConfig": object{"docker": container}}
		if err := p.host.request("/v1/cni", add, nil); err != nil {
			return err
		}
	}
	d.api.Set(p.id, container)
	return nil
}

func (d *imitatedDocker) stop(p *pod) {
	if p.service.shares == nil {
		unwirePod(p)
	}
	d.api.Set(p.id, nil)
}

// settle waits until the daemon has the events of the containers that share a network. They pass no other way.
func (d *imitatedDocker) settle() {
	d.nameRunnersJobs()
	for _, s := range d.w.services {
		if s.shares == nil || len(s.pods) == 0 {
			continue
		}
		poll(longWait, func() bool {
			var known []struct{ Sharers []string }
			s.host.get("/v1/services", &known)
			return slices.ContainsFunc(known, func(row struct{ Sharers []string }) bool { return slices.Contains(row.Sharers, s.project+"/"+s.name) })
		})
	}
}

// nameRunnersJobs asks the daemon for the services of a runner's jobs. Releases name them differently.
func (d *imitatedDocker) nameRunnersJobs() {
	for _, s := range filter(d.w.running(), func(s *service) bool { return s.gitLab }) {
		var workloads []struct{ Name, Service string }
		s.host.get("/v1/workloads", &workloads)
		for _, l := range workloads {
			if l.Name == d.w.newest(s.id).name {
				s.storedAs = l.Service
			}
		}
	}
}

func (d *imitatedDocker) close() { d.api.Close() }
