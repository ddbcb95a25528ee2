package demo

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// newcomerService is a service that begins to need the victim.
const newcomerService = "frontend"

// actAllow allows a denied call with one command, and undoes that with another.
func actAllow(ctx context.Context, s *stage, t *teller) error {
	client, err := s.graph.PodOf(newcomerService)
	if err != nil {
		return err
	}
	server, err := s.graph.PodOf(victimService)
	if err != nil {
		return err
	}
	to := netip.AddrPortFrom(server.Addrs[0], server.Service.Ports[0].Port)
	t.say("a new version of %s calls %s", newcomerService, victimService)

	for _, step := range []struct {
		what   string
		args   []string
		passes bool
	}{
		{"the new call", nil, false},
		{"the new call after allow", []string{"allow", newcomerService, victimService, fmt.Sprint(to.Port())}, true},
		{"the new call after undo", []string{"undo"}, false},
	} {
		if step.args != nil {
			t.command("bulkhead " + strings.Join(step.args, " "))
			out, err := s.cli(ctx, step.args...)
			if err != nil {
				return err
			}
			t.quote(out, 8)
		}

		a, err := s.attack(ctx, podName(client), lab.User, "connect", "-to", to.String())
		if err != nil {
			return err
		}
		t.promise(a.Sent > 0 && (a.Succeeded > 0) == step.passes, step.what, "%d of %d connected", a.Succeeded, a.Sent)
	}
	return nil
}
