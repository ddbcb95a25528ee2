package protect_test

import (
	"net/netip"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

func TestClosingWaitsForSilentServers(t *testing.T) {
	s := newShop(t)
	s.start("shop/mail")
	s.start("shop/dns")
	mail := *s.Index.View().Owner(s.addrs["shop/mail"])
	mail.HostPorts = []identity.HostPort{{Protocol: identity.TCP, Port: 465, Target: 465}}
	mail.Resolvers = []netip.Addr{s.addrs["shop/dns"]}
	s.Index.Upsert(mail)

	const port, resolver = "published:shop/mail:TCP/465=outside", "shared:shop/dns:UDP/53=configured"
	for range 3 {
		s.protect("", "--yes --close", "--answer shared:shop/dns:UDP/53=CHOICE --answer published:shop/mail:TCP/465=CHOICE",
			"configured:", "outside (any address)", "!close shop", "!"+finished)
	}
	s.protect("", "--yes --answer "+port+","+resolver, "may call nothing")
	s.protect("", "--yes --close", "close shop", "!To answer", finished)
	s.expect(true, call{"203.0.113.7", "shop/mail", 465}, call{"shop/mail", "shop/dns", 53})
	s.expect(false, call{"shop/api", "shop/mail", 465}, call{"shop/api", "shop/dns", 53})
}

func TestAnswersWithoutEvidenceAfterEnforcement(t *testing.T) {
	for _, server := range []string{"shop/db", "shop/idle"} { // with and without a policy of its own
		for _, tt := range []struct {
			question, opens, closes string
			call                    call
		}{
			{"published:" + server + ":TCP/99", "outside", "nobody", call{"203.0.113.7", server, 99}},
			{"shared:" + server + ":UDP/53", "cluster", "observed", call{"staging/api", server, 53}},
		} {
			t.Run(tt.question, func(t *testing.T) {
				s := newShop(t)
				s.start("shop/idle")
				s.protect("", "--yes")
				s.protect("", "--yes --close", finished)

				s.protect("", "--yes --answer "+tt.question+"="+tt.opens, "Done.", finished)
				s.expect(true, tt.call, apiCall)
				s.expect(false, nextVisitor, strangerCall)
				s.protect("", "--yes --answer "+tt.question+"="+tt.closes, "Done.", finished)
				s.expect(false, tt.call)
			})
		}
	}
}
