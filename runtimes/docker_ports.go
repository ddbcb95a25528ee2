package runtimes

import (
	"cmp"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// maxPublished limits the published ports of one container.
const maxPublished = 4096

// PublishedPort is a port of the host that leads to a container.
type PublishedPort struct {
	Host     netip.AddrPort // an unspecified address stands for all addresses of its family
	Protocol string         // "tcp", "udp" or "sctp"
	Port     uint16         // in the container
}

// portMap maps "80/tcp" to the bindings of that port.
type portMap map[string][]binding

type binding struct{ HostIP, HostPort string }

// leavesChoice reports whether Docker chooses one of the host ports.
func (m portMap) leavesChoice() bool {
	for _, bindings := range m {
		for _, b := range bindings {
			if port, err := strconv.ParseUint(b.HostPort, 10, 16); err != nil || port == 0 {
				return true
			}
		}
	}
	return false
}

// withProxied adds the bindings of the docker-proxy processes that forward to the given addresses. Docker reports the
// ports that it has chosen only after the start.
func (m portMap) withProxied(addrs []netip.Addr) portMap {
	out := portMap{}
	maps.Copy(out, m)
	own, _ := os.Readlink("/proc/thread-self/ns/net")
	processes, _ := os.ReadDir("/proc") // if this fails, the ports are learned from Docker after the start
	for _, p := range processes {
		// Check the name first. Reading a command line needs the memory of its process, and blocks if that process is stuck.
		if name, _ := os.ReadFile("/proc/" + p.Name() + "/comm"); string(name) != "docker-proxy\n" {
			continue
		}
		text, _ := os.ReadFile("/proc/" + p.Name() + "/cmdline") // empty if the process has ended
		args := strings.Split(string(text), "\x00")
		flag := func(name string) string { return flagValue(args, name) }
		if to, err := netip.ParseAddr(flag("-container-ip")); err != nil || !slices.Contains(addrs, to) {
			continue
		}
		// Trust only processes in our own network namespace, because a container could imitate docker-proxy.
		if ns, _ := os.Readlink("/proc/" + p.Name() + "/ns/net"); ns == own {
			key := flag("-container-port") + "/" + flag("-proto")
			out[key] = append(out[key], binding{flag("-host-ip"), flag("-host-port")})
		}
	}
	return out
}

// flagValue returns the argument after a flag. If there is none, it returns the name of the program, which is not a
// valid address or port.
func flagValue(args []string, flag string) string {
	i := slices.Index(args, flag)
	if i < 0 || i+1 == len(args) {
		return args[0]
	}
	return args[i+1]
}

// list returns the bindings in a stable order. It omits those whose host port Docker has yet to choose.
func (m portMap) list() (out []PublishedPort) {
	for key, bindings := range m {
		number, protocol, _ := strings.Cut(key, "/")
		port, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			continue
		}
		for _, b := range bindings {
			hostPort, err := strconv.ParseUint(b.HostPort, 10, 16)
			if err != nil || hostPort == 0 {
				continue
			}
			addrs := []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
			if a, err := netip.ParseAddr(b.HostIP); err == nil {
				addrs = []netip.Addr{a.Unmap().WithZone("")}
			}
			for _, a := range addrs {
				out = append(out, PublishedPort{
					Host:     netip.AddrPortFrom(a, uint16(hostPort)),
					Protocol: cmp.Or(protocol, "tcp"),
					Port:     uint16(port),
				})
			}
		}
	}
	slices.SortFunc(out, func(a, b PublishedPort) int {
		return cmp.Or(
			cmp.Compare(a.Host.Port(), b.Host.Port()),
			a.Host.Compare(b.Host),
			strings.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Port, b.Port),
		)
	})
	out = slices.Compact(out)
	return out[:min(len(out), maxPublished)]
}
