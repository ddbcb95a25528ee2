package writers

import (
	"cmp"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestAdviceForWorldNamesNoExample(t *testing.T) {
	s, _ := closedScene(t)
	for _, c := range []call{{"world", services[0], 443}, {services[0], "world", 443}} {
		s.start(call{services[0], services[0], c.port})
		var x api.Explanation
		s.run(&x, c.args("explain")...)
		if want := strings.Join(c.args("bulkhead", "allow"), " "); x.Remedy != want {
			t.Fatalf("got the remedy %q, want %q", x.Remedy, want)
		}
		if fix := cmp.Or(x.Egress.Fix, x.Ingress.Fix); !strings.Contains(fix.YAML, "network: world") {
			t.Errorf("got the advice\n%s\nwant a rule for the world", fix.YAML)
		}
	}
}
