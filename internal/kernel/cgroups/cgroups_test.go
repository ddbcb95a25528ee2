package cgroups

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSearch(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for _, c := range []struct {
		name, first      string
		empty            string
		others           []string
		pods, containers []string
	}{
		{name: "cgroupfs", first: "/", pods: []string{"/kubepods"}, containers: []string{"/docker"}, others: []string{"/kubepods/burstable"}},
		{
			name: "systemd", first: "/init.scope", others: []string{"/system.slice/kubelet.service", "/system.slice/docker.service/" + id},
			pods:       []string{"/kubelet.slice/kubelet-kubepods.slice"},
			containers: []string{"/machine.slice/libpod-" + id + ".scope", "/system.slice/docker-" + id + ".scope"},
		},
		{
			name: "Quadlet", first: "/init.scope", others: []string{"/system.slice/web.service/runtime"},
			containers: []string{"/system.slice/web.service/libpod-payload-" + id},
		},
		{name: "the node is a container", first: "/docker/" + id + "/init.scope", pods: []string{"/docker/" + id + "/kubepods.slice"}},
		{name: "unused beside cgroup v1", first: "/", empty: "/kubepods", others: []string{"/kubepods"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			create := func(dirs []string) (ids []uint64) {
				for _, dir := range dirs {
					events := "populated 1\n"
					if dir == c.empty {
						events = "populated 0\n"
					}
					if err := os.MkdirAll(root+dir, 0o700); err != nil {
						t.Fatal(err)
					}
					if err := os.WriteFile(filepath.Join(root, dir, "cgroup.events"), []byte(events), 0o600); err != nil {
						t.Fatal(err)
					}
					id, _ := idOf(root + dir)
					ids = append(ids, id)
				}
				return ids
			}
			create(c.others)
			want := Groups{Pods: create(c.pods), Containers: create(c.containers)}

			var got Groups
			got.search(root, "/", c.first, 1)
			if !slices.Equal(got.Pods, want.Pods) || !slices.Equal(got.Containers, want.Containers) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
