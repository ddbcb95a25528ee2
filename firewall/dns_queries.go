package firewall

import (
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"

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
	support, err := queryFeatures()
	switch {
	case err != nil:
		return QueryFilter{}, fmt.Errorf("probe the kernel: %w", err)
	case !support.filters:
		return QueryFilter{}, noFilter("this kernel does not let nftables rewrite packets")
	case !embedded:
		return QueryFilter{NoForward: !support.forwards, WideOffsets: support.wideOffsets}, nil
	}

	switch untracks, err := canUntrack(); {
	case err != nil:
		return QueryFilter{}, fmt.Errorf("probe the kernel: %w", err)
	case !untracks:
		return QueryFilter{}, noFilter("this kernel lacks module nft_ct (CONFIG_NFT_CT), needed for Docker's resolver")
	}
	return QueryFilter{Embedded: true, NoForward: !support.forwards, WideOffsets: support.wideOffsets}, nil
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
	c := &Chain{Name: "rule"}
	c.Add("", ruleset.Rewrite())
	t := &Table{Family: FamilyINet, Name: rand.Text(), Chains: []*Chain{c}}
	abort := Change{Op: DeleteTable, Table: &Table{Family: FamilyINet, Name: rand.Text()}}
	err = sock.CommitChanges(0, append(Diff(nil, &Ruleset{Tables: []*Table{t}}), abort)...)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOENT) {
		return errors.Is(err, unix.ENOENT), nil
	}
	return false, err
}

// querySupport has the kernel features that only query filters need.
type querySupport struct{ filters, forwards, wideOffsets bool }

var queryFeatures = probeOnce(func(p *prober) (s querySupport) {
	loads := func(t *Table) bool {
		err := p.load(t, 0)
		return !errors.Is(err, unix.EPERM) && p.works(err) // the daemon itself may be in a user namespace
	}
	s.filters = loads(ruleset.SampleQueryTable())
	forward := &Chain{Name: "hook", Hook: &Hook{Device: "lo", Number: nft.HookIngress}}
	forward.Add("", ruleset.ForwardBack()...)
	s.forwards = loads(&Table{Family: FamilyNetdev, Chains: []*Chain{forward}})

	// Some kernels accept any offset, and keep its lowest byte.
	refuses := func(offset int) bool {
		c := &Chain{Name: "rule"}
		c.Add("", ruleset.HasByteAt(offset))
		err := p.load(&Table{Family: FamilyINet, Chains: []*Chain{c}}, 0)
		return errors.Is(err, unix.ERANGE) || errors.Is(err, unix.EINVAL) || !p.works(err)
	}
	s.wideOffsets = !refuses(math.MaxUint8+1) && refuses(math.MaxUint16+1)
	return s
})

// canUntrack is a probe of its own, because it loads the module for connection tracking.
var canUntrack = probeOnce(func(p *prober) bool { return p.hasRule(ruleset.NoTrack()) })

// probeOnce returns a function that runs a probe in a scratch namespace on demand, and keeps the first conclusive result.
func probeOnce[T any](probe func(*prober) T) func() (T, error) {
	var mu sync.Mutex
	var known *T
	return func() (result T, err error) {
		mu.Lock()
		defer mu.Unlock()
		if known != nil {
			return *known, nil
		}

		p := &prober{}
		if p.ns, err = netns.Scratch(); err != nil {
			return result, err
		}
		defer p.ns.Close()
		if p.sock, err = nft.OpenSocket(p.ns, scratchName); err != nil {
			return result, err
		}
		defer p.sock.Close()
		if result = probe(p); p.err == nil {
			known = &result
		}
		return result, p.err
	}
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
