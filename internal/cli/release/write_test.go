package release_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

func TestPreparedServiceOutlastsClosing(t *testing.T) {
	isolate := func(app, direction string) string {
		return object("bulkhead.dev/v1alpha1", "Policy", app,
			"spec: {podSelector: {matchLabels: {app: "+app+"}}, policyTypes: ["+direction+"]}")
	}
	client := web("DB=postgres://db:5432", "MAIL=smtp://mail.example.com:587")
	const unprepared = "web>db:5432 web>mail.example.com:587"

	for _, tt := range []struct{ name, now, next, deniedAfterClosing string }{
		{"new client", db + isolate("db", "Ingress"), client, ""},
		{"new server", web() + isolate("web", "Egress"), client + db, ""},
		{"running client, whose traffic shows its calls", web() + db + isolate("db", "Ingress"), client, unprepared},
		{"release that needs no rule", db, client, unprepared},
	} {
		t.Run(tt.name, func(t *testing.T) {
			o := release.Options{Dir: t.TempDir()}
			rules := write(t, check(t, tt.next, tt.now, o), o.Dir)

			if again := check(t, tt.next, tt.now+rules, o); again.Fails() || again.HasEdits() {
				t.Errorf("second check: got %+v, want no failure and no edit\n%s", again, rules)
			}
			if got := summary(check(t, tt.next, tt.now+rules+wall, release.Options{})); got != tt.deniedAfterClosing {
				t.Errorf("after closing: got %q, want %q\n%s", got, tt.deniedAfterClosing, rules)
			}
		})
	}
}
