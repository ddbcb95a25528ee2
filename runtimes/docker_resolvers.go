package runtimes

import (
	"net/netip"
	"os"
	"strings"
)

// hostResolvConfs are the node's own files. The second is used if the first names only a resolver on loopback.
var hostResolvConfs = []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"}

// resolvers returns the servers whose responses reach a container over its network. On a user-defined network, programs
// query Docker's resolver at 127.0.0.11, which forwards from within the container. onHost means that Docker forwards
// from the host's namespace instead, where the container's rules do not see the responses.
func (i inspected) resolvers() (servers []string, onHost bool) {
	text := i.ResolvConf
	if text == "" {
		raw, err := readPlain(i.ResolvConfPath, maxResolvConf)
		if err != nil {
			return nil, false
		}
		text = string(raw)
	}
	if direct := nameServers(text); len(direct) > 0 {
		return texts(direct), false
	}
	// Since Docker 26 a comment lists them: "# ExtServers: [192.0.2.53 host(127.0.0.53)]".
	if _, after, found := strings.Cut(text, "# ExtServers: ["); found {
		list, _, _ := strings.Cut(after, "]")
		return parseServers(strings.Fields(list)), strings.Contains(list, "host(")
	}
	if servers = parseServers(i.HostConfig.DNS); len(i.HostConfig.DNS) == 0 {
		servers = texts(HostResolvers())
	}
	return servers, len(servers) == 0 && strings.Contains(text, "nameserver 127.0.0.11") // all of them are on the host's loopback
}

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
