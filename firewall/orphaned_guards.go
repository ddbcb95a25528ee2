package firewall

import (
	"errors"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// SweepGuards deletes the guards in the caller's namespace that have no owner and whose interface is not in keep. It
// returns their interfaces, sorted. Call it only while no daemon runs: on kernels without persistent tables, a daemon's
// guards have no owner either.
func SweepGuards(keep map[string]bool) ([]string, error) {
	node, err := nft.OpenNode(netns.OwnPath)
	if err != nil {
		return nil, err
	}
	defer node.Close()
	s, err := nft.OpenSocket(node, "the node's namespace")
	if err != nil {
		return nil, err
	}
	defer s.Close()
	list, err := orphans(s, keep)
	if err != nil {
		return nil, err
	}
	return removeOrphans(list, s.Commit)
}

// orphan is a guard of a workload that is gone.
type orphan struct {
	host  string
	table *Table
}

// orphans lists the guards whose interface is not in keep and that no other socket owns.
func orphans(s *nft.Socket, keep map[string]bool) (out []orphan, err error) {
	err = s.Dump(unix.NFT_MSG_GETTABLE, 0, "tables", nil, func(f Family, at []byte) {
		name := nft.CString(nft.Find(at, unix.NFTA_TABLE_NAME))
		host, ours := strings.CutPrefix(name, GuardPrefix)
		host = strings.TrimSuffix(host, ruleset.MachineSuffix)
		owner := nft.BE32(nft.Find(at, nft.NftaTableOwner))
		if ours && slices.Contains(ruleset.GuardFamilies, f) && !keep[host] && (owner == 0 || owner == s.Port) {
			out = append(out, orphan{host, &Table{Place: AtNode, Family: f, Name: name}})
		}
	})
	return out, err
}

func removeOrphans(list []orphan, commit func(*nft.Batch) error) ([]string, error) {
	var removed []string
	var errs []error
	for _, o := range list {
		b := nft.NewBatch()
		nft.EncodeChange(Change{Op: DeleteTable, Table: o.table}, b, 0)
		// Each gets its own transaction, because another process may have taken or deleted one since.
		if err := commit(b); err == nil {
			removed = append(removed, o.host)
		} else if !errors.Is(err, unix.ENOENT) {
			errs = append(errs, err)
		}
	}
	slices.Sort(removed)
	return slices.Compact(removed), errors.Join(errs...)
}
