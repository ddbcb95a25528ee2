package nft_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

func openSocket(t *testing.T, path string) *nft.Socket {
	t.Helper()
	s, err := nft.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// tableWithRanges returns a table with the kinds of sets and chains that are read back. Its set "ranges" has some address ranges.
func tableWithRanges(place nft.Place, ranges int) *nft.Table {
	const port80 = "\x00\x50\x00\x00"
	withRanges := &nft.Set{Name: "ranges", Key: nft.Key{nft.IPv4Addr, nft.InetService}, Interval: true}
	for i := range byte(ranges) {
		first, last := string([]byte{10, 0, i, 0}), string([]byte{10, 0, i, 9})
		withRanges.Members = append(withRanges.Members, nft.Element{Key: first + port80, End: last + port80})
	}

	load := func(base expr.PayloadBase, offset, size, register uint32) expr.Any {
		return &expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: size}
	}
	ipv4 := nft.Clause{Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, &expr.Cmp{Register: 1, Data: []byte{unix.NFPROTO_IPV4}},
	}}
	source := load(expr.PayloadBaseNetworkHeader, 12, 4, 1)
	accept := nft.Clause{Text: "accept", Exprs: []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}}

	in := &nft.Chain{Name: "in", Hook: &nft.Hook{Number: nft.HookInput, Priority: -5, Drop: true}}
	in.Add("known peers", ipv4, nft.Clause{Text: "ip saddr @peers", Exprs: []expr.Any{
		source, &expr.Lookup{SourceRegister: 1, SetName: "peers"},
	}}, accept)
	in.Add("", ipv4, nft.Clause{Text: "ip saddr . th dport @ranges", Exprs: []expr.Any{
		source, load(expr.PayloadBaseTransportHeader, 2, 2, unix.NFT_REG32_01), &expr.Lookup{SourceRegister: 1, SetName: "ranges"},
	}}, accept)

	return &nft.Table{
		Place: place, Family: nft.FamilyINet, Name: "t", Counters: []string{"c"},
		Sets: []*nft.Set{
			{Name: "peers", Key: nft.Key{nft.IPv4Addr}, Comment: "a comment", Members: []nft.Element{{Key: "\x0a\x00\x00\x01"}, {Key: "\x0a\x00\x00\x03"}}},
			withRanges,
			{Name: "seen", Key: nft.Key{nft.IPv4Addr}, Dynamic: true, Size: 64, Timeout: 90 * time.Second, Counted: true},
		},
		Chains: []*nft.Chain{in, {Name: "other"}, {Name: "out", Hook: &nft.Hook{Number: nft.HookOutput, Reroute: true}}},
	}
}

// missingChanges returns what the kernel lacks of a table.
func missingChanges(t *testing.T, s *nft.Socket, want *nft.Table) []nft.Change {
	t.Helper()
	read, err := s.ReadTable(want)
	if err != nil {
		t.Fatal(err)
	}
	var have []*nft.Table
	if read != nil {
		have = append(have, read.Checked(0))
	}
	return nft.Diff(have, []*nft.Table{want}, nil)
}

func applyTable(t *testing.T, s *nft.Socket, want *nft.Table) {
	t.Helper()
	if err := s.CommitSplit(nft.NewBatch(), want.Place, 0, missingChanges(t, s, want)); err != nil {
		t.Fatal(err)
	}
	if got := missingChanges(t, s, want); len(got) > 0 {
		t.Fatalf("got the changes %v after applying the table, want none", got)
	}
}

// TestTableReadsBack also shrinks a set by enough to replace it, and by enough to consider that.
func TestTableReadsBack(t *testing.T) {
	for _, place := range []nft.Place{nft.InWorkload, nft.AtNode} {
		s := openSocket(t, kerneltest.Namespace(t))
		for _, ranges := range []int{250, 2, 250, 120} {
			applyTable(t, s, tableWithRanges(place, ranges))
		}
	}
}

func TestTablePrintsAsNft(t *testing.T) {
	path := kerneltest.Namespace(t)
	table := tableWithRanges(nft.InWorkload, 2)
	moved := []nft.Element{{Key: "\x0a\x00\x00\x01", End: "\x0a\x00\x00\x02"}}
	table.Sets = append(table.Sets, &nft.Set{Name: "moved", Key: nft.Key{nft.IPv4Addr}, Value: nft.IPv4Addr, Members: moved})
	if err := openSocket(t, path).CommitChanges(0, nft.Diff(nil, []*nft.Table{table}, nil)...); err != nil {
		t.Fatal(err)
	}

	// nft wraps elements by the width of the line, and prints the value of a counter.
	words := func(text string) string {
		return strings.Join(strings.Fields(strings.Replace(text, "packets 0 bytes 0", "", 1)), " ")
	}
	if got, want := table.String(), kerneltest.In(t, path, "nft", "list", "ruleset"); words(got) != words(want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestForeignChangesAreRepaired(t *testing.T) {
	path := kerneltest.Namespace(t)
	s := openSocket(t, path)
	table := tableWithRanges(nft.InWorkload, 2)
	applyTable(t, s, table)
	for _, command := range []string{
		"add element inet t peers { 10.0.0.9 }",
		"insert rule inet t in accept",
		"add chain inet t in { policy accept; }",
		"add quota inet t q { over 1 mbytes }",
		"add set inet t names { type ifname; }",
		"delete table inet t",
	} {
		kerneltest.Load(t, path, command+"\n")
		if len(missingChanges(t, s, table)) == 0 {
			t.Errorf("%s: got no change, want one that reverts it", command)
		}
		if _, err := s.ForeignChanges(); err != nil {
			t.Fatal(err)
		}
		applyTable(t, s, table)
	}
}

func TestSimulatedKernelRefusesFeature(t *testing.T) {
	s := openSocket(t, kerneltest.Namespace(t))
	changes := missingChanges(t, s, tableWithRanges(nft.InWorkload, 1))
	for _, tt := range []struct {
		without string
		want    error
	}{{"log,inet", unix.EOPNOTSUPP}, {"owner,egress,queue", nil}} {
		t.Setenv(nft.SimulationVariable, tt.without)
		if err := s.CommitChanges(0, changes...); !errors.Is(err, tt.want) {
			t.Errorf("without %s: got %v, want %v", tt.without, err, tt.want)
		}
	}
}
