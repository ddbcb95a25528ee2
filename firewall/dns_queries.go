package firewall

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// QueryFilter restricts the DNS queries of a workload; see [NewQueryFilter]. The zero value restricts none.
type QueryFilter = ruleset.QueryFilter

// NewQueryFilter returns the value of Spec.Queries that allows only names that match the patterns; see
// [policy.LookupRules.Patterns]. embedded means that the workload may use Docker's resolver.
//
// If the kernel cannot filter queries or the patterns are too complex, it returns the zero value and an error.
func NewQueryFilter(patterns []string, embedded bool) (QueryFilter, error) {
	filter, err := emptyQueryFilter(embedded)
	if err != nil {
		return QueryFilter{}, err
	}
	if filter.Allowed, err = ruleset.NewQueryMatcher(patterns); err != nil {
		return QueryFilter{}, err
	}
	return filter, nil
}

// CheckQueryFilter returns nil if a workload can have a query filter. Otherwise applying one would fail, and the error
// matches [errors.ErrUnsupported], unless the kernel could not be probed. It changes no rule.
func CheckQueryFilter(netNS string, interfaces []Interface, embedded bool) error {
	filter, err := emptyQueryFilter(embedded)
	if err != nil || !ruleset.FiltersQueriesInside(Spec{Interfaces: interfaces, Queries: filter}) {
		return err
	}
	switch allowed, err := mayRewrite(netNS); {
	case err != nil:
		return fmt.Errorf("probe the network namespace: %w", err)
	case allowed:
		return nil
	case embedded:
		return noFilter("this kernel does not let nftables answer queries in a user namespace, where Docker's resolver gets them")
	}
	return noFilter("this kernel does not let nftables answer queries in a user namespace, and the node cannot answer them")
}

// noFilter is a lasting reason why queries cannot be filtered.
type noFilter string

func (e noFilter) Error() string { return string(e) }
func (noFilter) Unwrap() error   { return errors.ErrUnsupported }

// emptyQueryFilter returns a filter without its names, or the feature that the kernel lacks for it.
func emptyQueryFilter(embedded bool) (QueryFilter, error) {
	switch f, err := kernelFeatures(); {
	case err != nil:
		return QueryFilter{}, err
	case f.noRewrite:
		return QueryFilter{}, noFilter("this kernel does not let nftables rewrite packets")
	case embedded && f.noConntrack:
		return QueryFilter{}, noFilter("this kernel lacks module nft_ct (CONFIG_NFT_CT), needed for Docker's resolver")
	default:
		return QueryFilter{Embedded: embedded, NoForward: f.noForward, WideOffsets: f.wideOffsets}, nil
	}
}

// mayRewrite reports whether nftables may rewrite packets in a network namespace. Linux 7.1 and recent stable kernels
// forbid that if a user namespace other than the initial one owns it.
func mayRewrite(path string) (bool, error) {
	ns, err := netns.Open(path)
	if err != nil {
		return false, err
	}
	defer ns.Close()
	if netns.InOurUserNamespace(ns) {
		return true, nil // as in the scratch namespace
	}
	sock, err := nft.OpenSocket(ns, path)
	if err != nil {
		return false, err
	}
	defer sock.Close()

	// The last change fails, so the kernel checks the rule and then aborts the transaction. The container cannot guess
	// the names.
	t := tableWith(ruleset.Rewrite())
	t.Name = rand.Text()
	abort := Change{Op: DeleteTable, Table: &Table{Family: FamilyINet, Name: rand.Text()}}
	err = sock.CommitChanges(0, append(Diff(nil, &Ruleset{Tables: []*Table{t}}), abort)...)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOENT) {
		return errors.Is(err, unix.ENOENT), nil
	}
	return false, err
}

// formerQueryTables returns the query filters that a previous daemon may have left beside the expected tables.
func formerQueryTables(expected *Ruleset) (out []*Table) {
	for _, t := range expected.Tables {
		filter := ruleset.QueryTableOf(t)
		filter.Stray = t.Place == AtNode // the node's filter has replaced it
		if !strings.HasSuffix(t.Name, ruleset.QuerySuffix) && ruleset.FindTable(expected, filter) == nil {
			out = append(out, filter)
		}
	}
	return out
}
