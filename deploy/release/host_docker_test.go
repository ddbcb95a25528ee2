//go:build e2e && docker

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestHostDocker takes the Compose estate of test/host from the installation of the package to its removal. No allowed
// call may break, no denied byte may arrive, and only denied calls may raise alerts.
func TestHostDocker(t *testing.T) {
	e := estate{boot(t)}
	e.prepare()
	settings := e.sh("cat /etc/docker/daemon.json")
	e.sh("apt-get install -qq /share/bulkhead.deb; test -d /etc/bulkhead; bulkhead-cni install; bulkhead-cni status")

	e.sh(composeAll("up -d"))
	e.serves("learning")
	e.sh(compose("shop", "run --rm job"))
	e.eventually("the job in the graph", "bulkhead graph -n shop | grep shop-job")
	e.undisturbed("enforcement", func() {
		for _, project := range projects {
			const public = `$(bulkhead policy generate -n $p 2>/dev/null | sed -n 's/^# Question: .* \(--answer published:.*\)=.*/\1=outside/p')`
			const script = "bulkhead policy generate -n $p " + public + " >/root/$p.yaml; " +
				"bulkhead policy lint -f /root/$p.yaml; bulkhead policy apply -f /root/$p.yaml --yes"
			if out := e.sh("p=" + project + "; " + script); strings.Contains(out, "warning") {
				t.Errorf("a warning about generated policies: %s", out)
			}
		}
		for _, project := range projects {
			e.sh("bulkhead mode -n " + project + " enforce --yes")
		}
		e.sh("touch /share/estate/log/enforced; bulkhead doctor")
	})
	e.holds("enforcement")

	e.sh(composeAll("up -d --force-recreate"))
	e.holds("a redeploy")
	e.undisturbed("scaling", func() { e.sh(compose("shop", "up -d --no-recreate --scale app=2")) })
	e.holds("scaling")
	e.sh("systemctl restart docker")
	e.holds("a restart of dockerd")
	e.reboot()
	e.holds("a reboot")

	e.undisturbed("the removal", func() { e.sh("apt-get purge -qq bulkhead") })
	e.eventually("a denied call after the removal", "grep denied /share/estate/log/delivered")
	e.sh("systemctl restart docker")
	e.serves("a restart of dockerd without Bulkhead")
	if got := e.sh("cat /etc/docker/daemon.json; ls /usr/local/sbin"); got != settings {
		t.Errorf("after the removal: %s; daemon.json was %s", got, settings)
	}
}

var projects = []string{"edge", "shop", "blog"}

func compose(project, args string) string {
	return fmt.Sprintf("docker-compose -f /share/estate/%s/compose.yaml %s\n", project, args)
}

func composeAll(args string) (script string) {
	for _, project := range projects {
		script += compose(project, args)
	}
	return script
}

// writeSettings writes daemon.json from a template, as configuration management does.
const writeSettings = `echo '{"exec-opts": ["native.cgroupdriver=cgroupfs"]}' >/etc/docker/daemon.json`

type estate struct{ *host }

// prepare starts Docker and the host's neighbours, and makes the image.
func (e estate) prepare() {
	if err := os.CopyFS(filepath.Join(e.dir, "share/estate"), os.DirFS("../../test/host/estate")); err != nil {
		e.t.Fatal(err)
	}
	e.useProgramsOfPath()
	e.sh(`mkdir -p /share/estate/log /etc/docker; touch /share/estate/log/broken /share/estate/log/delivered
		printf '[Unit]\nBefore=docker.service\n[Service]\nType=forking\nExecStart=/share/estate/networks.sh\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/neighbours.service
		echo 'DOCKER_OPTS="` + os.Getenv("DOCKERD_FLAGS") + `"' >/etc/default/docker
		` + writeSettings + `
		systemctl enable -q --now neighbours containerd docker
		mkdir -p /root/image/bin /root/image/tmp; cd /root/image; cp $(command -v busybox) bin
		for a in $(busybox --list); do [ $a = busybox ] || ln -s busybox bin/$a; done
		tar -c . | docker import - estate`)
	e.t.Log(e.sh("dockerd --version; docker-compose version"))
}

// useProgramsOfPath replaces the host's Docker programs by those that PATH names outside of /usr.
func (e estate) useProgramsOfPath() {
	for _, name := range []string{"dockerd", "docker-proxy", "docker", "docker-compose", "containerd", "containerd-shim-runc-v2", "runc"} {
		path, err := exec.LookPath(name)
		if err != nil || strings.HasPrefix(path, "/usr/") {
			continue
		}
		if out, err := exec.Command("cp", path, filepath.Join(e.dir, "share", name)).CombinedOutput(); err != nil {
			e.t.Fatalf("%v: %s", err, out)
		}
		e.sh("ln -sf /share/" + name + " $(command -v " + name + ")")
	}
}

const (
	visit = `for port in 8080 8081; do sleep 1 | nsenter --net=/run/netns/visitor busybox nc -w 5 192.0.2.254 $port | grep page; done`
	// pooled succeeds if the connection of each app to its database carries replies.
	pooled = `apps=$(docker ps -aq -f label=com.docker.compose.service=app); [ $(echo $apps | wc -w) -ge 2 ]
		for app in $apps; do docker exec $app sh -c 'n=$(wc -l </tmp/replies); sleep 1; [ $(wc -l </tmp/replies) -gt $n ]'; done`
)

// serves waits until all services are up.
func (e estate) serves(when string) {
	e.t.Helper()
	e.t.Log(time.Now().Format(time.TimeOnly), when)
	e.eventually("pooled connections after "+when, pooled)
	e.eventually("pages after "+when, visit)
}

// undisturbed checks that a step ends no pooled connection.
func (e estate) undisturbed(what string, step func()) {
	e.t.Helper()
	const count = "wc -l </share/estate/log/broken"
	before := e.sh(count)
	step()
	e.serves(what)
	if after := e.sh(count); after != before {
		e.t.Errorf("%s broke pooled connections: %s before, %s after", what, before, after)
	}
}

// holds checks that allowed calls succeed at the first attempt, and that denied ones have never arrived.
func (e estate) holds(when string) {
	e.t.Helper()
	e.serves(when)
	e.sh(visit + "\n" + compose("shop", "run --rm job"))
	e.sh(`for address in 198.51.100.254 2001:db8::1; do
		(echo denied from $address; sleep 1) | timeout 2 nsenter --net=/run/netns/intruder busybox nc $address 5432 || true
	done; bulkhead adopt | grep 'all containers'`)
	if delivered := e.sh("cat /share/estate/log/delivered"); delivered != "" {
		e.t.Errorf("after %s, denied bytes were delivered:\n%s", when, delivered)
	}
	if e.denials(when) == 0 {
		e.t.Errorf("after %s, no alert reports the denied calls", when)
	}
}

// denials counts the alerts about denied calls of the test, and reports all others as errors.
func (e estate) denials(when string) (n int) {
	e.t.Helper()
	type party struct{ IP string }
	for dec := json.NewDecoder(strings.NewReader(e.sh("cat /var/log/bulkhead/alerts.jsonl"))); ; {
		var a struct {
			Client, Server party
			Port           int
			Reason         string
		}
		switch err := dec.Decode(&a); {
		case err == io.EOF:
			return n
		case err != nil:
			e.t.Fatal(err)
		case a.Server.IP == "192.0.2.1" && a.Port == 9999, a.Client.IP == "198.51.100.66", a.Client.IP == "2001:db8::66":
			n++
		default:
			e.t.Errorf("after %s, a false alert: %s", when, a.Reason)
		}
	}
}
