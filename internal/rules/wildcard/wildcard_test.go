package wildcard

import (
	"fmt"
	"strings"
	"testing"
)

func numbered(format string, n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf(format, i))
	}
	return out
}

func TestFor(t *testing.T) {
	for format, want := range map[string]string{
		"n%d.eu.cdn.example":      "*.eu.cdn.example",
		"api.n%d.cdn.example":     "*.cdn.example",
		"_s%d._tcp.corp.example":  "*.corp.example",
		"site%d.com":              "",
		"site%d.co.uk":            "",
		"user%d.github.io":        "",
		"b%d.s3.amazonaws.com":    "",
		"host%d.example":          "",
		"%d.2.0.192.in-addr.arpa": "*.2.0.192.in-addr.arpa",
	} {
		if got := strings.Join(For(numbered(format, Many), Many), " "); got != want {
			t.Errorf("%s: got %q, want %q", format, got, want)
		}
	}
	if got := For(numbered("n%d.cdn.example", Many-1), Many); len(got) > 0 {
		t.Errorf("few names: got %q, want no pattern", got)
	}
}

func TestRemedy(t *testing.T) {
	for want, names := range map[string][]string{
		"*.pay.example":    append(numbered("h%d.pay.example", 250), numbered("h%d.mail.example", 9)...),
		"*.static.example": append(numbered("h%d.pay.example", 20), "*static*.static.example"),
		"*.DOMAIN":         numbered("site%d.com", 300),
	} {
		if got := Remedy(names); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %s", got, want)
		}
	}
}
