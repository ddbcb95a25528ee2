package release

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

const (
	projectLabel = "com.docker.compose.project"
	serviceLabel = "com.docker.compose.service"
)

// project converts a Compose project to workloads and their declarations.
type project struct{ *types.Project }

func (p project) addTo(c *content, namespace string) {
	for _, name := range p.ServiceNames() {
		s := p.Services[name]
		c.workloads = append(c.workloads, p.workload(s, namespace))

		owner, known := p.networkOwner(s)
		if !known {
			c.unknowns.add(declared.UnknownWorkload, p.containerName(s), "it uses the network of a container that is not in the input")
		} else if w := p.workload(owner, namespace); !w.HostNetwork {
			c.containers = append(c.containers, p.container(s, owner, w.Service))
		}
	}
	for _, network := range p.Networks {
		if bool(network.External) || !strings.HasPrefix(network.Name, p.Name+"_") {
			c.externalNetworks = append(c.externalNetworks, network.Name)
		}
	}
}

func (p project) containerName(s types.ServiceConfig) string {
	return cmp.Or(s.ContainerName, p.Name+"-"+s.Name+"-1")
}

func (p project) labels(s types.ServiceConfig) identity.Labels {
	labels := identity.Labels{}
	maps.Copy(labels, s.Labels)
	labels[projectLabel] = p.Name
	labels[serviceLabel] = s.Name
	return labels
}

// workload describes a service. One without a network of its own counts as a host-network pod, which has no rules.
func (p project) workload(s types.ServiceConfig, namespace string) identity.Workload {
	var pod corev1.Pod
	pod.Namespace = namespace
	pod.Name = p.containerName(s)
	pod.Labels = p.labels(s)
	mode, _, _ := strings.Cut(s.NetworkMode, ":")
	pod.Spec.HostNetwork = slices.Contains([]string{"host", "none", "service", "container"}, mode)

	w := kube.Workload(&pod, nil)
	for _, port := range s.Ports {
		addr, _ := netip.ParseAddr(port.HostIP) // zero for all addresses
		protocol, err := identity.ParseProtocol(cmp.Or(port.Protocol, "tcp"))
		if target := uint16(port.Target); err == nil && !w.HostNetwork {
			onHost := cmp.Or(declared.ParsePort(port.Published), target)
			w.HostPorts = append(w.HostPorts, identity.HostPort{Addr: addr, Protocol: protocol, Port: onHost, Target: target})
		}
	}
	return w
}

// networkOwner returns the service whose network namespace, and thus whose policy, a service uses.
func (p project) networkOwner(s types.ServiceConfig) (owner types.ServiceConfig, known bool) {
	for range len(p.Services) { // ends a cycle
		mode, name, _ := strings.Cut(s.NetworkMode, ":")
		if mode != "service" && mode != "container" {
			return s, true
		}
		for _, other := range p.Services {
			if mode == "service" && other.Name == name || mode == "container" && p.containerName(other) == name {
				s = other
			}
		}
	}
	return s, false
}

func (p project) container(s, owner types.ServiceConfig, service identity.Service) declared.Container {
	c := declared.Container{
		Service: service,
		Hosts:   []string{s.Name, p.containerName(s), s.Hostname},
		Aliases: map[string]string{},
		Image:   s.Image,
		Ports:   exposed(s),
		Labels:  p.labels(s),
		Command: slices.Concat(s.Entrypoint, s.Command),
		Env:     s.Environment.ToMapping(),
		Execs:   execs(s),

		Resolvers: owner.DNS,
	}

	if len(owner.Networks) == 0 {
		c.Networks = []string{owner.NetworkMode}
	}
	for name, settings := range owner.Networks {
		network := cmp.Or(p.Networks[name].Name, name)
		c.Networks = append(c.Networks, network)
		c.Hosts = append(c.Hosts, s.Name+"."+network, p.containerName(s)+"."+network) // Docker's resolver answers these too
		if settings != nil {
			c.Hosts = append(append(c.Hosts, settings.Aliases...), settings.Ipv4Address, settings.Ipv6Address)
		}
	}
	for _, link := range slices.Concat(owner.Links, owner.ExternalLinks) {
		if target, alias, found := strings.Cut(strings.ToLower(link), ":"); found { // DNS ignores case
			c.Aliases[alias] = target
		}
	}
	for name, addrs := range owner.ExtraHosts {
		c.Aliases[strings.ToLower(name)] = cmp.Or(addrs...)
	}

	for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
		if s.DependsOn[name].Condition != types.ServiceConditionCompletedSuccessfully { // that one serves no calls
			c.Needs = append(c.Needs, name)
		}
	}
	for _, config := range s.Configs {
		file := declared.File{Name: config.Source, Text: p.Configs[config.Source].Content}
		for _, other := range p.Services {
			same := func(o types.ServiceConfigObjConfig) bool { return o.Source == config.Source }
			file.Shared = file.Shared || other.Name != s.Name && slices.ContainsFunc(other.Configs, same)
		}
		c.Files = append(c.Files, file)
	}
	return c
}

// execs returns the health check and the hooks that run in a service's container.
func execs(s types.ServiceConfig) (out []declared.Exec) {
	if h := s.HealthCheck; h != nil && !h.Disable && len(h.Test) > 1 { // the first word is CMD or CMD-SHELL
		command := []string(h.Test[1:])
		if h.Test[0] == "CMD-SHELL" {
			command = append([]string{"sh", "-c"}, command...)
		}
		out = append(out, declared.Exec{Name: "healthcheck", Command: command})
	}
	for _, hook := range s.PostStart {
		out = append(out, declared.Exec{Name: "post_start hook", Command: hook.Command, Env: hook.Environment.ToMapping()})
	}
	for _, hook := range s.PreStop {
		out = append(out, declared.Exec{Name: "pre_stop hook", Command: hook.Command, Env: hook.Environment.ToMapping()})
	}
	return out
}

// exposed returns the single ports that a service declares.
func exposed(s types.ServiceConfig) (out []identity.ContainerPort) {
	add := func(number uint16, protocolName string) {
		if protocol, err := identity.ParseProtocol(cmp.Or(protocolName, "tcp")); err == nil && number != 0 {
			out = append(out, identity.ContainerPort{Protocol: protocol, Port: number})
		}
	}
	for _, text := range s.Expose {
		number, protocol, _ := strings.Cut(text, "/")
		add(declared.ParsePort(number), protocol)
	}
	for _, port := range s.Ports {
		add(uint16(port.Target), port.Protocol)
	}
	return lastOfEach(out, func(p identity.ContainerPort) any { return p })
}
