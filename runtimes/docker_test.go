package runtimes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestDockerStart(t *testing.T) {
	const embedded = `nameserver 127.0.0.11\n`
	for _, tt := range []struct{ name, sent, want string }{
		{"default bridge", `"ResolvConf":"nameserver 192.0.2.53"`, "[192.0.2.53] false []"},
		{"forwarded from the container", `"ResolvConf":"` + embedded + `# ExtServers: [192.0.2.53 192.0.2.54]"`, "[192.0.2.53 192.0.2.54] false []"},
		{"forwarded from the host", `"ResolvConf":"` + embedded + `# ExtServers: [host(198.51.100.53)]"`, "[] true []"},
		{"old Docker with --dns", `"ResolvConf":"` + embedded + `","HostConfig":{"Dns":["192.0.2.53"]}`, "[192.0.2.53] false []"},
		{"old Docker with a resolver on loopback", `"ResolvConf":"` + embedded + `","HostConfig":{"Dns":["127.0.0.53"]}`, "[] true []"},
		{"ports", `"HostConfig":{"PortBindings":{"53/udp":[{"HostIp":"192.0.2.1","HostPort":"5353"}],"80/tcp":[{"HostPort":"8080"},{"HostPort":""},{"HostPort":"1-9"}]}}`,
			"[] false [{192.0.2.1:5353 udp 53} {0.0.0.0:8080 tcp 80} {[::]:8080 tcp 80}]"},
	} {
		c, ok := DockerStart([]byte(`{"docker":{"Name":"/web",` + tt.sent + `}}`))
		if got := fmt.Sprint(c.Resolvers, c.ResolvesOnHost, c.Published); !ok || c.Name != "web" || got != tt.want {
			t.Errorf("%s: %s %s, want %s", tt.name, c.Name, got, tt.want)
		}
	}
	for _, other := range []string{"", `{"dns":{}}`, `{"docker":1}`} {
		if _, ok := DockerStart([]byte(other)); ok {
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
	const want = "{map[com.hashicorp.nomad.job_name:backup com.hashicorp.nomad.task_group_name:db] prod db-0a1b2c3d nomad}"
	if len(list) != 1 || list[0].ID != id+"1" || fmt.Sprint(list[0].Found) != want {
		t.Errorf("got %+v, want %s", list, want)
	}
}
