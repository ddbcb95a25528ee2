package runtimes

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func TestDockerStart(t *testing.T) {
	defer func(files []string) { hostResolvConfs = files }(hostResolvConfs)
	hostResolvConfs = []string{filepath.Join(t.TempDir(), "resolv.conf")}
	if err := os.WriteFile(hostResolvConfs[0], []byte("nameserver 127.0.0.53\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const embedded = `nameserver 127.0.0.11\n`
	for _, tt := range []struct{ name, sent, want string }{
		{"default bridge", `"ResolvConf":"nameserver 192.0.2.53"`, "[192.0.2.53] [127.0.0.53] []"},
		{"forwarded from the container", `"ResolvConf":"` + embedded + `# ExtServers: [192.0.2.53 192.0.2.54]"`, "[192.0.2.53 192.0.2.54] [127.0.0.53] []"},
		{"forwarded from the host", `"ResolvConf":"` + embedded + `# ExtServers: [host(198.51.100.53) host(fe80::1%eth0)]"`, "[127.0.0.11] [127.0.0.53 198.51.100.53 fe80::1] []"},
		{"old Docker with --dns", `"ResolvConf":"` + embedded + `","HostConfig":{"Dns":["192.0.2.53"]}`, "[192.0.2.53] [127.0.0.53] []"},
		{"old Docker with a resolver on loopback", `"ResolvConf":"` + embedded + `"`, "[127.0.0.11] [127.0.0.53] []"},
		{"ports", `"HostConfig":{"PortBindings":{"53/udp":[{"HostIp":"192.0.2.1","HostPort":"5353"}],"80/tcp":[{"HostPort":"8080"},{"HostPort":""},{"HostPort":"1-9"}]}}`,
			"[] [127.0.0.53] [{192.0.2.1:5353 udp 53} {0.0.0.0:8080 tcp 80} {[::]:8080 tcp 80}]"},
	} {
		c, ok := DockerStart([]byte(`{"docker":{"Name":"/web",`+tt.sent+`}}`), func() []netip.Addr { return nil })
		if got := fmt.Sprint(c.Resolvers, c.HostResolvers, c.Published); !ok || c.Name != "web" || got != tt.want {
			t.Errorf("%s: %s %s, want %s", tt.name, c.Name, got, tt.want)
		}
	}
	for _, other := range []string{"", `{"dns":{}}`, `{"docker":1}`} {
		if _, ok := DockerStart([]byte(other), nil); ok {
			t.Errorf("%q counts as a request of Docker", other)
		}
	}
}

func TestNomadAllocations(t *testing.T) {
	defer func(dir string) { cniResults = dir }(cniResults)
	cniResults = t.TempDir()
	const id = "0a1b2c3d-0000-4000-8000-00000000000"
	for file, netns := range map[string]string{"nomad-" + id + "1-eth0": cniResults, "nomad-" + id + "2-eth0": cniResults + "/gone", "podman-abc-eth0": cniResults} {
		text := fmt.Sprintf(`{"netns":%q,"cniArgs":[["NOMAD_NAMESPACE","prod"],["NOMAD_JOB_ID","backup/periodic-17"],["NOMAD_GROUP_NAME","db"],["NOMAD_ALLOC_ID",%q]]}`, netns, id)
		if err := os.WriteFile(filepath.Join(cniResults, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	list := nomadAllocations(func(string) bool { return false })
	const want = "{map[com.hashicorp.nomad.job_name:backup com.hashicorp.nomad.task_group_name:db] prod db-0a1b2c3d nomad map[]   map[] false}"
	if len(list) != 1 || list[0].ID != id+"1" || fmt.Sprint(list[0].Found) != want {
		t.Errorf("got %+v, want %s", list, want)
	}
}

func TestNomadResolvers(t *testing.T) {
	defer func(file string) { mountTable = file }(mountTable)
	const id = "0a1b2c3d-0000-4000-8000-000000000001"
	task := filepath.Join(t.TempDir(), id, "web")
	mountTable = filepath.Join(task, "mounts")
	if err := errors.Join(os.MkdirAll(task, 0o700), os.WriteFile(mountTable, []byte("tmpfs "+task+"/secrets tmpfs rw 0 0\n"), 0o600),
		os.WriteFile(task+"/resolv.conf", []byte("nameserver 192.0.2.53\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if got, known := Resolvers(id); !known || fmt.Sprint(got) != "[192.0.2.53]" {
		t.Errorf("resolvers %v, known %v", got, known)
	}
}

func TestPortsThatDockerChooses(t *testing.T) {
	program := filepath.Join(t.TempDir(), "docker-proxy")
	if err := os.Symlink("/bin/sh", program); err != nil {
		t.Fatal(err)
	}
	proxy := exec.Command(program, "-c", "read line", "docker-proxy", "-proto", "udp", "-host-ip", "::", "-host-port", "32768",
		"-container-ip", "192.0.2.7", "-container-port", "53")
	stdin, err := proxy.StdinPipe()
	if err := errors.Join(err, proxy.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { stdin.Close(); _ = proxy.Wait() }()
	addrs := func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("192.0.2.7")} }
	for _, config := range []string{`"PublishAllPorts":true`, `"PortBindings":{"53/udp":[{"HostPort":""}]}`} {
		err := wait.Poll(time.Minute, func() error { // until the kernel shows the command line
			if c, _ := DockerStart([]byte(`{"docker":{"HostConfig":{`+config+`}}}`), addrs); fmt.Sprint(c.Published) != "[{[::]:32768 udp 53}]" {
				return fmt.Errorf("%s: %v", config, c.Published)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}
