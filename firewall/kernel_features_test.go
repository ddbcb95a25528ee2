package firewall

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// kernelWithout turns features off until the test ends, and discards the cached probe. The test cannot be parallel.
func kernelWithout(t *testing.T, names string) {
	roottest.Need(t)
	t.Setenv(nft.SimulationVariable, names)
	kernel.Lock()
	defer kernel.Unlock()
	before := kernel.known
	kernel.known = nil
	t.Cleanup(func() {
		kernel.Lock()
		defer kernel.Unlock()
		kernel.known = before
	})
}

func TestCheckKernelRefuses(t *testing.T) {
	for without, names := range map[string][]string{
		"inet":                        {"nf_tables"},
		"log,limit":                   {"nft_log", "nft_limit"},
		"netdev,bridge,objref":        {"nft_objref"},      // Photon 5
		"cookie,owner,persist,egress": {"SO_NETNS_COOKIE"}, // Linux 5.10
		"dynset":                      {"rejects the ruleset", "dynset"},
	} {
		t.Run(without, func(t *testing.T) {
			kernelWithout(t, without)
			_, err := CheckKernel()
			if !errors.Is(err, ErrUnsupported) {
				t.Fatalf("got %v, want ErrUnsupported", err)
			}
			for _, name := range names {
				if !strings.Contains(err.Error(), name) {
					t.Errorf("%q does not name %s", err, name)
				}
			}
		})
	}
	t.Run("typo", func(t *testing.T) {
		kernelWithout(t, "egres")
		if _, err := CheckKernel(); err == nil || errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), `"egres"`) {
			t.Errorf("got %v, want an error about the variable", err)
		}
	})
}

// The expectations are literal, so that a change of kernelTable cannot silence a warning unnoticed.
func TestCheckKernelNamesOptions(t *testing.T) {
	for without, want := range map[string]struct{ warning, note string }{
		"persist,bridge": {note: "CONFIG_NF_TABLES_BRIDGE"},
		"owner":          {warning: "can change its own rules"},
		"egress":         {warning: "CONFIG_NETFILTER_EGRESS"},
		"netdev":         {warning: "CONFIG_NF_TABLES_NETDEV"},
		"netdev,bridge":  {warning: "CONFIG_NF_TABLES_NETDEV", note: "CONFIG_NF_TABLES_BRIDGE"},
		"queue":          {warning: "nft_queue"},
		"reject":         {warning: "nft_reject_inet"},
		"diag":           {warning: "inet_diag"},
		"destroy":        {warning: "CONFIG_INET_DIAG_DESTROY"},
		"ct":             {warning: "CONFIG_NFT_CT"},
	} {
		t.Run(without, func(t *testing.T) {
			kernelWithout(t, without)
			got, err := CheckKernel()
			if err != nil || len(got) != min(1, len(want.warning)) || !strings.Contains(strings.Join(got, ""), want.warning) {
				t.Errorf("got %q, %v; want a warning about %q only", got, err, want.warning)
			}
			if notes := KernelNotes(); !strings.Contains(strings.Join(notes, ""), want.note) {
				t.Errorf("got the notes %q, want one about %q", notes, want.note)
			}
		})
	}
}

// Each optional feature can be missing. It is then reported in the way that kernelTable says, and nothing else is.
func TestCheckKernelWarns(t *testing.T) {
	kernelWithout(t, "")
	if warnings, err := CheckKernel(); err != nil || len(warnings) > 0 {
		t.Fatalf("got %q, %v; want no warning for this kernel", warnings, err)
	}
	ownNotes := KernelNotes()

	for _, f := range kernelTable {
		if f.absence == refused {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			kernelWithout(t, f.name)
			warnings, err := CheckKernel()
			if err != nil {
				t.Fatal(err)
			}
			names := func(text string) bool { return strings.Contains(text, f.option) && strings.Contains(text, f.effect) }
			if want := f.absence == warned; slices.ContainsFunc(warnings, names) != want || len(warnings) > 1 || len(warnings) == 1 && !want {
				t.Errorf("warnings: %q", warnings)
			}
			notes := KernelNotes()
			unexpected := func(text string) bool { return !names(text) && !slices.Contains(ownNotes, text) }
			if slices.ContainsFunc(notes, names) != (f.absence == noted) || slices.ContainsFunc(notes, unexpected) {
				t.Errorf("notes: %q", notes)
			}
			if NoReject() != (f.name == "reject") || NoAnswerQueue() != (f.name == "queue") {
				t.Errorf("NoReject is %v and NoAnswerQueue is %v", NoReject(), NoAnswerQueue())
			}
		})
	}
}

// TestProbeIsNotFooled checks that a container cannot affect the probe, whose result applies to all workloads.
func TestProbeIsNotFooled(t *testing.T) {
	node := newTestNode(t)
	w := node.workload(t)
	want := w.open(t).features
	kerneltest.Load(t, w.path, "table inet probe1 { }")
	kernelWithout(t, strings.Join(nft.DisabledFeatures(), ","))
	got := testOpen(t, Config{NetNS: w.path, Node: node.path}).features
	if got.tableFlags != want.tableFlags || !slices.Equal(got.warnings, want.warnings) {
		t.Errorf("with a conflicting table: %+v; without: %+v", got, want)
	}
}

func TestKernelWithoutTableOwner(t *testing.T) {
	kernelWithout(t, "owner")
	node := newTestNode(t)
	w, peer := node.workload(t), node.workload(t)
	peer.serve(t, 80, 53)
	w.unguarded()
	w.apply(t, policy.Enforce, egress())
	w.close(t)
	wantTraffic(t, "without a daemon", w, peer, false)
	w.open(t)
	w.apply(t, policy.Enforce, egress())
	kerneltest.In(t, w.path, "nft", "flush", "ruleset")
	if err := w.ns.Check(); !errors.As(err, new(*Drift)) {
		t.Errorf("a flush is not detected: %v", err)
	}
	w.apply(t, policy.Enforce, egress())
	wantTraffic(t, "after the repair", w, peer, false)
}

// TestKernelWithoutDiag checks that enforcement starts and finds the open connections that the guard must let pass.
func TestKernelWithoutDiag(t *testing.T) {
	kernelWithout(t, "diag")
	node := newTestNode(t)
	client, server := node.workload(t), node.workload(t)
	server.serve(t, 80, 53)
	client.serve(t, 80, 53)
	for _, v6 := range []bool{false, true} {
		server.apply(t, policy.Learn, policy.Sides{})
		c, err := client.dial("tcp", netip.AddrPortFrom(server.addr(v6), 80), kerneltest.Patience(true))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		server.apply(t, policy.Enforce, egress())
		if !exchange(c, []byte("hello"), kerneltest.Patience(true)) {
			t.Errorf("%s: an allowed connection stalled", familyName(v6))
		}
	}
	wantTraffic(t, "enforcing", server, client, false)
}
