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
	for _, want := range []string{"apply 40 generated policies", "40 of 40 services are enforced"} {
		out := s.protect("", "--yes", want)
		used := 0
		for line := range strings.Lines(out) {
			used += 1 + len(line)/columns
		}
		if used > rows {
			t.Errorf("got %d rows, want at most %d:\n%s", used, rows, out)
		}
	}
}
