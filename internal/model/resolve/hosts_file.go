package resolve

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// engineNames are the names that Docker and Podman may give to the host. Neither is ever that of an outside host.
var engineNames = []string{"host.docker.internal", "host.containers.internal", "gateway.docker.internal"}

// HostsEntry returns the address that a text in the format of /etc/hosts has for a name, preferably in the first family of
// a workload. The address is invalid if there is none, or only one of the workload's own.
func HostsEntry(text, name string, w *identity.Workload) (found netip.Addr) {
	isName := func(field string) bool { return strings.EqualFold(field, strings.TrimSuffix(name, ".")) }
	usable := func(a netip.Addr) bool { return len(w.Addrs) == 0 || a.Is4() == w.Addrs[0].Is4() }
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) < 2 || !slices.ContainsFunc(fields[1:], isName) {
			continue
		}
		a, err := netip.ParseAddr(fields[0])
		a = identity.Normal(a)
		isOwn := a.IsLoopback() || a.IsUnspecified() || slices.Contains(w.Addrs, a)
		if err != nil || isOwn {
			continue
		}
		if !found.IsValid() || (usable(a) && !usable(found)) {
			found = a
		}
	}
	return found
}

// HostAlias is [HostsEntry] for the hostAliases of a pod.
func HostAlias(w *identity.Workload, name string) netip.Addr {
	return HostsEntry(w.HostAliases, name, w)
}

// WithHostsEntry returns the server that a client, which may be nil, reaches under a name. That is an address if read finds
// one in its /etc/hosts, and then there is a note. Otherwise it is the name. isLookedUp reports whether DNS has resolved it.
func WithHostsEntry(services *directory.Directory, client *identity.Workload, name string,
	read func(*identity.Workload, string) netip.Addr, isLookedUp func() bool) (server, note string, _ error) {
	if _, err := netip.ParseAddr(name); err == nil || client == nil {
		return name, "", nil
	}
	host, isHost := hostName(services, client, name)
	if !isHost {
		return name, "", nil
	}
	words := services.Words()
	a := read(client, host)
	switch {
	case a.IsValid() && services.View().Peer(a).Kind == identity.Node:
		return a.String(), fmt.Sprintf("%s has %s in /etc/hosts as %s, which is the %s", words.Service(client.Service), host, a, words.Node()), nil
	case a.IsValid():
		return a.String(), fmt.Sprintf("%s has %s in /etc/hosts as %s", words.Service(client.Service), host, a), nil
	case slices.Contains(engineNames, strings.ToLower(strings.TrimSuffix(name, "."))) && !isLookedUp():
		return "", "", api.Errorf(api.NotFound, "%s: no running %s of %s has an address for that name; to name the %s, write %[4]s",
			name, words.Pod(), words.Service(client.Service), words.Node())
	}
	return name, "", nil
}

// hostName returns the name that the server of a request may have in a client's /etc/hosts. A name without a dot arrives as
// that of a service in the default namespace or the client's, and a service with that name takes precedence.
func hostName(services *directory.Directory, client *identity.Workload, server string) (_ string, possible bool) {
	scope, name, qualified := strings.Cut(server, "/")
	if !qualified {
		return server, strings.Contains(server, ".") && !strings.ContainsAny(server, "*?")
	}
	if scope != policy.DefaultNamespace && !strings.HasPrefix(services.Words().Service(client.Service), scope+"/") {
		return "", false
	}
	_, err := All(services, server)
	return name, api.HasCode(err, api.NotFound)
}
