package declared

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// Container is a service of a Compose file, or a container of Docker or Podman.
type Container struct {
	Service  identity.Service // that owns its network namespace
	Hosts    []string         // the names and addresses under which others reach it
	Networks []string
	Aliases  map[string]string // what names mean to this container, by links or extra_hosts

	Image   string
	Ports   []identity.ContainerPort // that it exposes or publishes
	Labels  identity.Labels
	Command []string
	Env     map[string]string
	Execs   []Exec
	Files   []File
	Needs   []string // the hosts in depends_on

	Resolvers []string // the addresses in dns

	OnlyServer bool // its own declarations are not read
	InRelease  bool // it is about to be deployed, so its names lead to it even if a running container has them now
}

// ReadContainers reads the settings and labels of containers.
func ReadContainers(list []Container) *Declarations {
	byHost := map[string][]*Container{}
	for i := range list {
		for _, host := range list[i].Hosts {
			host = strings.ToLower(host)
			byHost[host] = append(byHost[host], &list[i])
		}
	}

	out := &Declarations{}
	for i := range list {
		if c := &list[i]; !c.OnlyServer {
			out.add(c.Service, c.read(engineDNS{client: c, byHost: byHost}))
		}
	}
	out.readTraefik(list)
	return out
}

func (c *Container) read(hosts engineDNS) *Declarations {
	env := environment{newVariables()}
	env[0].setAll("", c.Env, false)
	found := &Declarations{}
	found.readOwn(env, c.Command, ownSettings, hosts, c.Service.String())
	found.readExecs(env, c.Execs, hosts, c.Service.String())
	for _, f := range c.Files {
		found.readFile(f, env, origin{names: "Its config " + f.Name + " names", file: true}, hosts, c.Service.String())
	}

	for _, name := range c.Needs {
		if f, _, known := hosts.inside(&mention{host: strings.ToLower(name)}); known {
			f.Hint = true // it may only set the order of starts
			f.Reason = "Its depends_on names " + name + "."
			found.Findings = append(found.Findings, f)
		}
	}
	return found
}

// program returns the name of the image without its registry, owner and version.
func (c *Container) program() string {
	name, _, _ := strings.Cut(c.Image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return name
}

// Listens returns the ports on which a container is expected to serve a client that names none.
func (c *Container) Listens() []identity.ContainerPort {
	usual := identity.ContainerPort{Protocol: identity.TCP, Port: defaultPorts[c.program()]}
	if usual.Port != 0 && (len(c.Ports) == 0 || slices.Contains(c.Ports, usual)) {
		return []identity.ContainerPort{usual}
	}
	return c.Ports
}

func (c *Container) sharesNetwork(other *Container) bool {
	return slices.ContainsFunc(c.Networks, func(name string) bool { return slices.Contains(other.Networks, name) })
}

// engineDNS is the hostFinder of one container.
type engineDNS struct {
	client *Container
	byHost map[string][]*Container
}

func (e engineDNS) inside(m *mention) (f Finding, exact, found bool) {
	host := cmp.Or(e.client.Aliases[m.host], m.host)
	var own, others []*Container
	for _, c := range e.byHost[host] {
		switch {
		case !c.sharesNetwork(e.client):
		case directory.Project(c.Labels) == directory.Project(e.client.Labels):
			own = append(own, c)
		default:
			others = append(others, c)
		}
	}
	servers := own
	if len(own) == 0 {
		servers = others
	}
	if len(servers) == 0 {
		_, err := netip.ParseAddr(host)
		return outside(host, m), false, err == nil && host != m.host && !isOwnHost(host) // an entry of extra_hosts
	}

	if slices.ContainsFunc(servers, func(c *Container) bool { return c.InRelease }) {
		servers = slices.DeleteFunc(servers, func(c *Container) bool { return !c.InRelease })
	}
	server := servers[0]
	f.Reference = Reference{Server: server.Service, Port: cmp.Or(m.port, schemePort(m.scheme)), Protocol: m.protocol}
	f.Hint = slices.ContainsFunc(servers, func(c *Container) bool { return c.Service != server.Service })
	exposes := func(p identity.Protocol) bool {
		return slices.Contains(server.Ports, identity.ContainerPort{Protocol: p, Port: f.Port})
	}
	if f.Protocol == identity.AnyProtocol && exposes(identity.UDP) && !exposes(identity.TCP) {
		f.Protocol = identity.UDP
	}
	return f, m.port != 0, true
}

func (e engineDNS) isLocal(host string) bool {
	isHost := strings.HasSuffix(host, ".docker.internal") || host == "host.containers.internal"
	return isHost || e.client.Aliases[host] != ""
}
