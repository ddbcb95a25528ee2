package firewall

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Fill returns the fill level of the dynamic sets that a [Meter] does not read: reply sets, their fallbacks, and
// caches. A set that the namespace and a guard both have is listed for each.
func (ns *Namespace) Fill() ([]SetFill, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return nil, err
	}
	if ns.applied == nil || ns.dirty { // the active sets are not known
		return nil, nil
	}
	var out []SetFill
	for _, t := range ns.have.Tables {
		if t.Set("served4") == nil {
			continue // this guard does not filter
		}
		fill, err := readFill(ns.socket(t.Place), t)
		if err != nil {
			return nil, fmt.Errorf("read fill levels: %w", err)
		}
		out = append(out, fill...)
	}
	return out, nil
}

// readFill returns the fill level of a table's dynamic sets that affect verdicts.
func readFill(s *nft.Socket, t *Table) (out []SetFill, err error) {
	s.IgnoreInterrupted = true // changes to other workloads' guards interrupt the dump
	defer func() { s.IgnoreInterrupted = false }()
	counts, err := elementCounts(s, t)
	if err != nil {
		return nil, err
	}
	for _, set := range t.Sets {
		if !set.Dynamic || ruleset.OnlyReports(set) {
			continue
		}
		n := counts[set.Name]
		if len(counts) == 0 { // the kernel reports no counts, so count the elements
			if err := s.EachExpiring(t, set, func([]byte, time.Duration) { n++ }); err != nil {
				return nil, err
			}
		}
		out = append(out, SetFill{Set: set.Name, Elements: n, Size: int(set.Size)})
	}
	return out, nil
}

// elementCounts returns the number of elements in each set of a table. The kernel reports none before Linux 6.16.
func elementCounts(s *nft.Socket, t *Table) (map[string]int, error) {
	counts := map[string]int{}
	selectTable := func(a *nft.Attrs) { a.Name(unix.NFTA_SET_TABLE, t.Name) }
	err := s.Dump(unix.NFT_MSG_GETSET, t.Family, "sets", selectTable, func(_ Family, attrs []byte) {
		if count := nft.Find(attrs, nft.NftaSetCount); count != nil {
			name := nft.CString(nft.Find(attrs, unix.NFTA_SET_NAME))
			counts[name] = int(nft.BE32(count))
		}
	})
	return counts, err
}
