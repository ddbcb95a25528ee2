package nft_test

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset/rulesettest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// FuzzReadBack parses arbitrary kernel replies. The parsers must not panic, and must distinguish Bulkhead's sets from
// others.
func FuzzReadBack(f *testing.F) {
	table := ruleset.Compile(rulesettest.Goldens[2].Spec).Tables[0]
	for _, s := range table.Sets {
		b := nft.NewBatch()
		b.NewSet(table, s, unix.NLM_F_CREATE, 1, "")
		f.Add([]byte(b.Buf[nft.BeginSize+nft.HeaderSize+nft.GenSize:]))
	}
	for _, r := range table.Chain("out4").Rules {
		f.Add(r.Wire)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		at := data
		_ = nft.Identify(data, nil)
		_ = nft.ReadHook(at)
		_ = nft.ReadComment(data, nft.UdataRuleComment)
		if s, ok := nft.ReadSet(at); ok && (s.Key.Size() == 0) != (len(s.Key) == 0) {
			t.Errorf("a key of no bytes: %v", s.Key)
		}
		for _, data := range netlink.Attributes(at) {
			_ = nft.Key{nft.IPv6Addr, nft.InetProto, nft.InetService}.Text(nft.Element{Key: string(data), End: string(data)})
		}
	})
}

// TestSetReadsBack checks that an encoded set definition decodes to the same definition.
func TestSetReadsBack(t *testing.T) {
	for _, table := range ruleset.Compile(rulesettest.Goldens[2].Spec).Tables {
		for _, s := range table.Sets {
			b := nft.NewBatch()
			b.NewSet(table, s, unix.NLM_F_CREATE, 1, "")
			got, ok := nft.ReadSet(b.Buf[nft.BeginSize+nft.HeaderSize+nft.GenSize:])
			if !ok || !nft.SameKind(got, s) || got.Name != s.Name {
				t.Errorf("set %s: read back as %+v, ours %v", s.Name, got, ok)
			}
		}
	}
	if _, ok := nft.ReadSet(nft.Attrs{8, 0, unix.NFTA_SET_FLAGS, 0, 0, 0, 0, 2}); ok {
		t.Error("a constant set of another program is taken for ours")
	}
}
