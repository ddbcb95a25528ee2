package firewall

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/netlink"
)

// Fill returns the fill level of the dynamic sets that a [Meter] does not read: reply sets, their fallbacks, and
// caches. A set that the namespace and a guard both have is listed for each.
func (ns *Namespace) Fill() ([]SetFill, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil || ns.applied == nil || ns.dirty {
		return nil, err
	}
	var out []SetFill
	for _, t := range ns.have.Tables {
		if t.set("served4") == nil {
			continue // a guard that does not filter
		}
		fill, err := ns.socket(t.Place).fill(t)
		if err != nil {
			return nil, fmt.Errorf("read fill levels: %w", err)
		}
		out = append(out, fill...)
	}
	return out, nil
}

// ByPort reports whether the set shows that a reply set overflowed, so that some responses are recognized by their
// local port instead of their peer.
func (f SetFill) ByPort() bool { return f.Elements > 0 && strings.HasPrefix(f.Set, portsPrefix) }

func (s *socket) fill(t *Table) (out []SetFill, err error) {
	s.ignoreInterrupted = true // by changes to other workloads' guards
	defer func() { s.ignoreInterrupted = false }()
	counts := map[string]int{}
	err = s.dump(unix.NFT_MSG_GETSET, t.Family, "sets", func(a *attrs) { a.name(unix.NFTA_SET_TABLE, t.Name) },
		func(_ Family, at []byte) {
			if count := find(at, nftaSetCount); count != nil {
				counts[cstring(find(at, unix.NFTA_SET_NAME))] = int(be32(count))
			}
		})
	for _, set := range t.Sets {
		if err != nil || !set.Dynamic || set.Counted {
			continue
		}
		n := counts[set.Name]
		if len(counts) == 0 { // the kernel reports no counts before Linux 6.16
			err = s.eachExpiring(t, set, func([]byte, time.Duration) { n++ })
		}
		out = append(out, SetFill{Set: set.Name, Elements: n, Size: int(set.Size)})
	}
	return out, err
}

// eachExpiring calls f with the key and remaining time of each element of a dynamic set. While packets change the
// set, it may skip or repeat elements.
func (s *socket) eachExpiring(t *Table, set *Set, f func(key []byte, left time.Duration)) error {
	defer func(was bool) { s.ignoreInterrupted = was }(s.ignoreInterrupted)
	s.ignoreInterrupted = true
	return s.dump(unix.NFT_MSG_GETSETELEM, t.Family, "elements of set "+set.Name, func(a *attrs) {
		a.name(unix.NFTA_SET_ELEM_LIST_TABLE, t.Name)
		a.name(unix.NFTA_SET_ELEM_LIST_SET, set.Name)
	}, func(_ Family, at []byte) {
		for _, e := range netlink.Attributes(find(at, unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			if key := find(find(e, unix.NFTA_SET_ELEM_KEY), unix.NFTA_DATA_VALUE); len(key) == set.Key.size() {
				f(key, time.Duration(be64(find(e, unix.NFTA_SET_ELEM_EXPIRATION)))*time.Millisecond)
			}
		}
	})
}
