package runtimes

import (
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestResolvers(t *testing.T) {
	dir := t.TempDir()
	defer func(a []string, b string) { containerdRoots, containersStorage = a, b }(containerdRoots, containersStorage)
	containerdRoots, containersStorage = []string{dir + "/none", dir}, dir
	write := func(name, text string) {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("overlay-containers/c1/userdata/resolv.conf", "search dns.podman\n# nameserver 10.0.0.9\nnameserver 10.88.0.1\nnameserver fd00::1%eth0\nnameserver x\n")
	write("io.containerd.grpc.v1.cri/sandboxes/c2/resolv.conf", "nameserver 10.96.0.10\noptions ndots:5\n")
	write("io.containerd.grpc.v1.cri/sandboxes/c3/resolv.conf", "nameserver 127.0.0.53\n")
	write("io.containerd.grpc.v1.cri/sandboxes/c4/resolv.conf", "")
	write("secret", "nameserver 10.0.0.1\n")
	if err := os.MkdirAll(dir+"/io.containerd.grpc.v1.cri/sandboxes/c5", 0o755); err != nil || os.Symlink(dir+"/secret", dir+"/io.containerd.grpc.v1.cri/sandboxes/c5/resolv.conf") != nil {
		t.Fatal(err)
	}
	addr := netip.MustParseAddr
	for id, want := range map[string][]netip.Addr{"c1": {addr("10.88.0.1"), addr("fd00::1")}, "c2": {addr("10.96.0.10")}, "c3": nil} {
		if got, known := Resolvers(id); !known || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v %v, want %v", id, got, known, want)
		}
	}
	for _, id := range []string{"c4", "c5", "c6", "", "*", "../sandboxes/c2"} {
		if got, known := Resolvers(id); known {
			t.Errorf("%q: %v", id, got)
		}
	}
}

func TestKeepsResolvers(t *testing.T) {
	defer func(a []string, b, c string) {
		containerdRoots, containersStorage, nerdctlRoot = a, b, c
	}(containerdRoots, containersStorage, nerdctlRoot)
	for name, want := range map[string]bool{"k3s": true, "storage": true, "nerdctl": true, "other": false} {
		dir := t.TempDir()
		containerdRoots = []string{dir + "/containerd", dir + "/k3s"}
		containersStorage = dir + "/storage"
		nerdctlRoot = dir + "/nerdctl"
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
		if got := KeepsResolvers(); got != want {
			t.Errorf("with the directory %s: %v, want %v", name, got, want)
		}
	}
}
