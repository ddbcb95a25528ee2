package runtimes

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
)

// hostResolvConfs are the node's own files. The second is used if the first names only a resolver on loopback.
var hostResolvConfs = []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"}

// resolvers returns the servers that are queried from a container's namespace, and those that Docker may query for it
// from the host's namespace. On a user-defined network, programs query Docker's resolver at 127.0.0.11, which forwards the
// query from one of the two namespaces. Both lists are always needed, because a container can join such a network at any time.
func (i inspected) resolvers() (servers []string, onHost []netip.Addr) {
	text := i.resolvConf()
	// Since Docker 26 a comment lists the servers to which Docker forwards: "# ExtServers: [192.0.2.53 host(127.0.0.53)]".
	_, list, listed := strings.Cut(text, "# ExtServers: [")
	list, _, _ = strings.Cut(list, "]")
	direct := nameServers(text)
	switch {
	case len(direct) > 0 || text == "":
		servers = texts(direct)
	case listed:
		servers = parseServers(strings.Fields(list))
	case len(i.HostConfig.DNS) > 0:
		servers = parseServers(i.HostConfig.DNS)
	default:
		servers = texts(HostResolvers())
	}
	if len(servers) == 0 { // the file can only have servers on loopback; use the first of them
		onLoopback := allNameServers(text)
		servers = texts(onLoopback[:min(len(onLoopback), 1)])
	}
	return servers, resolversOnHost(list)
}

// resolvConf returns the text of the container's resolv.conf.
func (i inspected) resolvConf() string {
	if i.ResolvConf != "" {
		return i.ResolvConf
	}
	raw, _ := readPlain(i.ResolvConfPath, maxResolvConf) // a missing file counts as empty
	return string(raw)
}

// resolversOnHost returns the servers that Docker's ExtServers list marks with host(), and the node's own, sorted.
func resolversOnHost(extServers string) (onHost []netip.Addr) {
	for _, m := range hostServer.FindAllStringSubmatch(extServers, maxNameServers) {
		onHost = append(onHost, allNameServers("nameserver "+m[1])...)
	}
	for _, file := range hostResolvConfs {
		text, _ := os.ReadFile(file) // a missing file names none
		onHost = append(onHost, allNameServers(string(text))...)
	}
	slices.SortFunc(onHost, netip.Addr.Compare)
	return slices.Compact(onHost)
}

var hostServer = regexp.MustCompile(`host\((\S+?)\)`)

func parseServers(list []string) []string {
	return texts(nameServers("nameserver " + strings.Join(list, "\nnameserver ")))
}

// HostResolvers returns the node's name servers that a container can reach. Engines pass them on by default.
func HostResolvers() []netip.Addr {
	for _, file := range hostResolvConfs {
		text, _ := os.ReadFile(file) // a missing file names none
		if servers := nameServers(string(text)); len(servers) > 0 {
			return servers
		}
	}
	return nil
}

func texts(list []netip.Addr) []string {
	out := make([]string, 0, len(list))
	for _, a := range list {
		out = append(out, a.String())
	}
	return out
}
