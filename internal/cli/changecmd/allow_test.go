package changecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestParsePorts(t *testing.T) {
	for text, want := range map[string]string{
		"5432": "TCP 5432 0", "udp/53": "UDP 53 0", "8000-8100": "TCP 8000 8100", "http": "TCP 0 0 http", "ICMP/8": "ICMP 8 0",
		"0": "", "65536": "", "9-8": "", "53/udp": "", "ICMP/256": "", "TCP/": "", "80,81": "",
	} {
		got := ""
		if c, err := parsePorts(text); err == nil {
			got = strings.TrimSpace(fmt.Sprintln(c.Protocol, c.Port, c.EndPort, c.PortName))
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestApplyRebased(t *testing.T) {
	patch := func(before, gains string) api.Patch {
		return api.Patch{Edits: []api.PolicyText{{Before: before}}, Effect: api.Effect{Changes: []api.PermissionChange{{Gains: gains}}}}
	}
	apply := func(p api.Patch) error {
		if p.Edits[0].Before != "current" {
			return api.Errorf(api.Conflict, "changed")
		}
		return nil
	}

	for _, c := range []struct {
		name    string
		fresh   api.Patch
		applied bool
	}{
		{"the same effect", patch("current", "TCP/80"), true},
		{"another effect", patch("current", "TCP/80-81"), false},
		{"another cause", patch("old", "TCP/80"), false},
	} {
		shown := patch("old", "TCP/80")
		if err := ApplyRebased(&shown, apply, func() (api.Patch, error) { return c.fresh, nil }); (err == nil) != c.applied {
			t.Errorf("%s: got %v, want applied=%v", c.name, err, c.applied)
		}
	}
}
