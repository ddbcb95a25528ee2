package runtimes

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
)

// SwarmVIPServices returns the sorted names of the Swarm services that have a virtual IP on an overlay network of this
// node. It works on workers too, which cannot list services.
func (s *Sources) SwarmVIPServices(ctx context.Context) ([]string, error) {
	if s.docker == nil || s.docker.absent() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	var networks []struct{ ID string }
	overlays := url.Values{"filters": {`{"driver":["overlay"]}`}}
	if _, err := s.docker.get(ctx, "/networks?"+overlays.Encode(), &networks); err != nil {
		return nil, err
	}
	var names []string
	for _, network := range networks {
		var details struct {
			Services map[string]struct{ VIP string }
		}
		if _, err := s.docker.get(ctx, "/networks/"+url.PathEscape(network.ID)+"?verbose=true", &details); err != nil {
			return nil, err
		}
		for name, service := range details.Services {
			if _, err := netip.ParseAddr(service.VIP); err == nil && name != "" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
