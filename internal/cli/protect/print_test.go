package protect_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestFortyServicesFitOnTwoScreens(t *testing.T) {
	const columns, rows = 80, 2 * 24
	var services []string
	for i := range 40 {
		services = append(services, fmt.Sprintf("shop/service-%c%c", 'a'+i/10, 'a'+i%10))
	}
	s := newScene(t, services...)
	for i, server := range services[1:] {
		s.dial(call{services[i/2], server, 8080})
	}

	s.protect("", "--details", "\n"+services[39]+" ")
	s.accept = ""
	for _, run := range []struct{ args, once, ending string }{
		{"--yes", "too few calls", "\nNext: bulkhead protect -n shop"},
		{"--accept traffic,start", "write 40 policies", "\nNothing was changed. Next: bulkhead protect -n shop --accept traffic,start --yes"},
		{"--accept traffic,start --yes", "write 40 policies", "repeat: bulkhead protect -n shop --accept traffic,start"},
		{"--accept traffic,start --yes", "40 of 40 services are enforced", "services that you add later. To restrict more, see: bulkhead exposure -n shop"},
		{"--close --yes", "close shop", "a pod's node. To restrict more, see: bulkhead exposure -n shop"},
	} {
		out, _ := s.run("", strings.Fields("-n shop "+run.args)...)
		if strings.Count(out, run.once) != 1 || !strings.HasSuffix(out, run.ending+"\n") {
			t.Errorf("protect %s: want %q once, and the ending %q:\n%s", run.args, run.once, run.ending, out)
		}
		used := 0
		for line := range strings.Lines(out) {
			used += 1 + len(line)/columns
		}
		if used > rows {
			t.Errorf("got %d rows, want at most %d:\n%s", used, rows, out)
		}
	}
}

func TestManyUndecidedCallsAreCounted(t *testing.T) {
	const maxUndecided = 10
	s := newShop(t, webCall)
	s.protect("", "--yes", "write 3 policies")
	for port := range uint16(maxUndecided + 2) {
		s.dial(call{"shop/db", "shop/api", 81 + 1000*port})
	}

	for args, want := range map[string]int{"--yes": maxUndecided, "--yes --details": maxUndecided + 2} {
		out, _ := s.run("", strings.Fields("-n shop "+args)...)
		counted := strings.Contains(out, "Calls that need a decision: 2 more; --details lists them")
		if got := strings.Count(out, "waiting  shop/api, shop/db: shop/db → shop/api"); got != want || counted != (want == maxUndecided) {
			t.Errorf("protect %s: got %d calls, want %d and a count of the others:\n%s", args, got, want, out)
		}
	}
}
