package runtimes

import (
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxResolvConf limits the bytes that are read from a resolv.conf.
const maxResolvConf = 64 << 10

// maxNameServers is the number of servers that a resolver library uses.
const maxNameServers = 3

// The directories in which containerd, CRI-O and Podman keep the resolv.conf of a container.
var (
	containerdRoots = []string{
		"/var/lib/containerd",
		"/var/lib/rancher/k3s/agent/containerd",
		"/var/lib/rancher/rke2/agent/containerd",
		"/var/lib/k0s/containerd",
		"/var/snap/microk8s/common/var/lib/containerd",
	}
	containersStorage = "/run/containers/storage"
)

// Resolvers returns the name servers in the resolv.conf that the runtime wrote for a container, and whether that file
// exists. Call it early and only once, because the running container can change the file.
func Resolvers(id string) ([]netip.Addr, bool) {
	text := resolvConf(id)
	return nameServers(text), text != ""
}

// resolvConf returns the file that the runtime wrote for a container, or "".
func resolvConf(id string) string {
	if id == "" || strings.Contains(id, "/") || strings.HasPrefix(id, ".") {
		return ""
	}
	paths := append(nerdctlResolvConf(id), nomadResolvConfs(id)...)
	for _, root := range containerdRoots {
		paths = append(paths, filepath.Join(root, "io.containerd.grpc.v1.cri/sandboxes", id, "resolv.conf"))
	}
	drivers, _ := os.ReadDir(containersStorage) // most hosts have no such directory
	for _, d := range drivers {
		if strings.HasSuffix(d.Name(), "-containers") {
			paths = append(paths, filepath.Join(containersStorage, d.Name(), id, "userdata/resolv.conf"))
		}
	}
	for _, file := range paths {
		if text, err := readPlain(file, maxResolvConf); err == nil && len(text) > 0 {
			return string(text)
		}
	}
	return ""
}

// KeepsResolvers reports whether the host has a directory of containerd, CRI-O, Podman or nerdctl in which [Resolvers]
// looks. A runtime creates it before its first container, so without one there is no file to wait for.
func KeepsResolvers() bool {
	exists := func(dir string) bool {
		_, err := os.Stat(dir)
		return err == nil
	}
	return slices.ContainsFunc(containerdRoots, exists) || exists(containersStorage) || exists(nerdctlRoot)
}

// readPlain reads a limited number of bytes from a regular file. It rejects links and pipes.
func readPlain(file string, limit int64) ([]byte, error) {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, os.ErrInvalid
	}
	return io.ReadAll(io.LimitReader(f, limit))
}

// nameServers returns the first servers of a resolv.conf(5), without those on loopback, which need no rule.
func nameServers(text string) []netip.Addr {
	out := slices.DeleteFunc(allNameServers(text), netip.Addr.IsLoopback)
	if len(out) == 0 {
		return nil
	}
	return out[:min(len(out), maxNameServers)]
}

func allNameServers(text string) (out []netip.Addr) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "nameserver" {
			continue
		}
		if a, err := netip.ParseAddr(words[1]); err == nil {
			out = append(out, a.Unmap().WithZone(""))
		}
	}
	return out
}
