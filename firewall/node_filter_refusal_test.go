package firewall

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Each table that the kernel refuses is reported for the workloads that need it, and for no other, until a retry succeeds.
func TestNodeFilterReportsRefusedTables(t *testing.T) {
	server, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	at := func(a netip.Addr, sides policy.Sides) nodefilter.Ingress {
		return nodefilter.Ingress{Spec: Spec{Mode: policy.Enforce, Sides: sides, Interfaces: []Interface{{Addrs: []netip.Addr{a}}}}}
	}
	for name, need := range map[string]func(*nodefilter.Filter) error{
		"masqueraded clients": func(f *nodefilter.Filter) error {
			return errors.Join(f.PutIngress("server", at(server, ingress())), f.Start())
		},
		"published ports": func(f *nodefilter.Filter) error {
			in := at(server, ingress())
			in.Published = []nodefilter.Port{{Host: netip.MustParseAddrPort("0.0.0.0:80"), Protocol: identity.TCP, Port: 80}}
			return f.PutIngress("server", in)
		},
		"closed node": func(f *nodefilter.Filter) error {
			access := nodefilter.NodeAccess{Mode: policy.Enforce, Denied: portset.All}
			return errors.Join(f.PutIngress("server", at(server, ingress())), f.PutNodeAccess("server", access))
		},
		"backends": func(f *nodefilter.Filter) error {
			port := identity.VIPKey{Addr: netip.MustParseAddr("198.51.100.1"), Protocol: identity.TCP, Port: 80}
			return f.PutEgress("server", nodefilter.Egress{Clients: []netip.Addr{server}, Draining: []identity.VIPKey{port}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := nft.Open(kerneltest.Namespace(t))
			if err != nil {
				t.Fatal(err)
			}
			f := nodefilter.New(nodefilter.Config{Socket: s})
			defer f.Close()

			t.Setenv(nft.SimulationVariable, "ct")
			if err := need(f); !errors.Is(err, unix.EOPNOTSUPP) {
				t.Fatalf("got %v, want a refusal", err)
			}
			_ = f.PutIngress("other", at(other, egress())) // its success must not clear the error
			if got, others := f.Refusal("server"), f.Refusal("other"); !errors.Is(got, unix.EOPNOTSUPP) || others != nil {
				t.Errorf("got %v, and %v for a workload that does not need the table", got, others)
			}

			t.Setenv(nft.SimulationVariable, "")
			_, err = f.Read()
			if err := errors.Join(err, f.Start(), f.Refusal("server")); err != nil {
				t.Errorf("after the retry: %v", err)
			}
		})
	}
}
