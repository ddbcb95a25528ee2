package identity

import (
	"cmp"
	"slices"
)

// DeclaredPorts returns the container ports of each service, and the target ports of the Services in front of it. They are
// distinct and have no names.
func (v *View) DeclaredPorts() map[Service][]ContainerPort {
	out := map[Service][]ContainerPort{}
	add := func(svc Service, protocol Protocol, port uint16) {
		if p := (ContainerPort{Protocol: cmp.Or(protocol, TCP), Port: port}); !slices.Contains(out[svc], p) {
			out[svc] = append(out[svc], p)
		}
	}

	for _, w := range v.Workloads {
		for _, p := range w.Ports {
			add(w.Service, p.Protocol, p.Port)
		}
	}
	for _, ks := range v.Services {
		for _, w := range v.Behind(ks.Namespace, ks.Name) {
			for _, p := range ks.Ports {
				if p.TargetName == "" { // a named target port is already among the container ports
					add(w.Service, p.Protocol, cmp.Or(p.Target, p.Port))
				}
			}
		}
	}
	return out
}
