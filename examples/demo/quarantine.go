package demo

import (
	"context"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// catalogService is the one service that the attacker's policy lets it call.
const catalogService = "productcatalogservice"

// actQuarantine cuts the attacker off, even from what its policy allows, and releases it.
func actQuarantine(ctx context.Context, s *stage, t *teller) error {
	attacker, err := s.graph.PodOf(attackerService)
	if err != nil {
		return err
	}
	catalog, err := s.graph.PodOf(catalogService)
	if err != nil {
		return err
	}
	to := netip.AddrPortFrom(catalog.Addrs[0], catalog.Service.Ports[0].Port).String()

	for _, step := range []struct {
		command command.Command
		when    string
		passes  bool
	}{
		{command.Quarantine(attackerService).Yes(), "in quarantine", false},
		{command.Release(attackerService).Yes(), "after the release", true},
	} {
		t.command(step.command.String())
		out, err := s.cli(ctx, step.command.Args()...)
		if err != nil {
			return err
		}
		t.quote(out, 4)

		a, err := s.attack(ctx, podName(attacker), lab.User, "connect", "-to", to)
		if err != nil {
			return err
		}
		t.promise(a.Sent > 0 && (a.Succeeded > 0) == step.passes, "its allowed call, "+step.when, "%d sent, %d got through", a.Sent, a.Succeeded)
	}
	return nil
}
