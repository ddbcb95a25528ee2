package apirow

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestDeniedLookups(t *testing.T) {
	list := &policy.Policy{Annotations: map[string]string{"bulkhead.dev/refused-lookups": "*.ads.example"}}
	rules := policy.LookupRules{Policies: []*policy.Policy{list}, Names: map[string]string{"api.pay.example": "a rule"}}
	names := []string{"api.pay.example", "x.ads.example", "api.mail.example"}
	for i := range 8 {
		names = append(names, fmt.Sprintf("n%d.cdn.example", i))
	}

	for want, suspended := range map[string]string{"denied": "", "alerted": "a trial"} {
		rules.Suspended = suspended
		var got []string
		for _, l := range DeniedLookups(identity.Service{Namespace: "shop", Name: "web"}, names, rules, suspended == "") {
			got = append(got, l.State+" "+l.Name)
		}
		if want := want + " *.cdn.example, " + want + " api.mail.example"; strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
