package declared

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// traefikPort matches the labels that name the port of a backend.
var traefikPort = regexp.MustCompile(`(?i)^traefik\.(http|tcp|udp)\.services\.[^.]+\.loadbalancer\.server\.port$`)

// readTraefik adds the calls that containers request from Traefik with their labels.
func (d *Declarations) readTraefik(list []Container) {
	proxies := slices.DeleteFunc(slices.Clone(list), func(c Container) bool { return !c.isTraefik() })
	for i := range list {
		c := &list[i]
		ports, routed := c.traefikPorts()
		if !routed || c.OnlyServer || c.isTraefik() { // the labels of Traefik itself lead to its dashboard
			continue
		}

		var clients []identity.Service
		for _, proxy := range proxies {
			if proxy.sharesNetwork(c) && !slices.Contains(clients, proxy.Service) {
				clients = append(clients, proxy.Service)
			}
		}
		if len(clients) == 0 {
			d.unknown(UnknownRoute, c.Service.String(),
				"its labels declare a route, but no Traefik is known on its networks; add the Compose file of the proxy")
		}
		for _, client := range clients {
			for _, p := range ports {
				d.Findings = append(d.Findings, Finding{
					Reference: Reference{Client: client, Server: c.Service, Protocol: p.Protocol, Port: p.Port},
					Reason:    "The server's labels declare a route of Traefik.",
					Hint:      len(clients) > 1,
				})
			}
		}
	}
}

// isTraefik recognizes the image by its name or its label, and the program by its flag.
func (c *Container) isTraefik() bool {
	readsLabels := func(arg string) bool { return strings.HasPrefix(arg, "--providers.docker") }
	title := c.Labels["org.opencontainers.image.title"]
	return c.program() == "traefik" || strings.EqualFold(title, "traefik") || slices.ContainsFunc(c.Command, readsLabels)
}

// traefikPorts returns the ports to which the labels of a container route. If they name none, the port is 0.
func (c *Container) traefikPorts() (ports []identity.ContainerPort, routed bool) {
	for _, label := range slices.Sorted(maps.Keys(c.Labels)) {
		routed = routed || strings.HasPrefix(label, "traefik.")
		if parts := traefikPort.FindStringSubmatch(label); parts != nil {
			protocol := schemeProtocol(strings.ToLower(parts[1]))
			ports = append(ports, identity.ContainerPort{Protocol: protocol, Port: ParsePort(c.Labels[label])})
		}
	}
	if len(ports) == 0 {
		ports = []identity.ContainerPort{{}}
	}
	return ports, routed && !strings.EqualFold(c.Labels["traefik.enable"], "false")
}
