package nodefilter

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// kernel reads and writes tables in the node's namespace.
type kernel struct {
	*nft.Socket
	flags uint32 // flags for new tables
}

// commit applies changes in one transaction, except for large deletions, which follow it.
func (k kernel) commit(changes ...nft.Change) error {
	return k.CommitSplit(nft.NewBatch(), nft.AtNode, k.flags, changes)
}

// diff returns the changes that turn a table into another. Either may be nil.
func diff(have, want *nft.Table) []nft.Change {
	list := func(t *nft.Table) []*nft.Table {
		if t == nil {
			return nil
		}
		return []*nft.Table{t}
	}
	return nft.Diff(list(have), list(want), nil)
}

// eachElement calls f for each element of a set. packets is zero if the set has no counters.
func (k kernel) eachElement(t *nft.Table, set *nft.Set, f func(key string, packets uint64)) error {
	k.IgnoreInterrupted = true // concurrent transactions change other tables
	defer func() { k.IgnoreInterrupted = false }()
	_, err := k.DumpElements(t, set.Name, "", func(at []byte) {
		counter, hasCounter := flowlog.ParseExpression(nft.Find(at, unix.NFTA_SET_ELEM_EXPR))
		if key := nft.ReadKey(at); len(key) == set.Key.Size() && (hasCounter || !set.Counted) {
			f(string(key), counter.Packets)
		}
	})
	return err
}

// Translates reports whether the node has NAT rules or tracks connections. If it has neither, no client is masqueraded,
// and [Filter.Start] would only enable connection tracking needlessly.
func (f *Filter) Translates() (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.masquerade.layout != nil || f.masquerade.refused != nil || tracksOrHasLegacyNAT() {
		return true, nil
	}
	generation, err := f.kernel.Generation()
	if err == nil && generation == f.noNATAt {
		return false, nil
	}
	found := false
	// The netdev and bridge families, which have many guards, are skipped.
	for _, family := range []nft.Family{unix.NFPROTO_IPV4, unix.NFPROTO_IPV6, nft.FamilyINet} {
		err := f.kernel.Dump(unix.NFT_MSG_GETCHAIN, family, "chains", nil, func(_ nft.Family, at []byte) {
			found = found || nft.CString(nft.Find(at, unix.NFTA_CHAIN_TYPE)) == "nat"
		})
		if found || err != nil {
			return found, err
		}
	}
	f.noNATAt = generation
	return false, nil
}

func tracksOrHasLegacyNAT() bool {
	if n, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count"); err == nil && strings.TrimSpace(string(n)) != "0" {
		return true
	}
	return slices.ContainsFunc([]string{"/proc/net/ip_tables_names", "/proc/net/ip6_tables_names"}, func(file string) bool {
		names, err := os.ReadFile(file)
		return err == nil && slices.Contains(strings.Fields(string(names)), "nat")
	})
}
