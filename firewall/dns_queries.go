package firewall

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// QueryFilter restricts the DNS queries of a workload; see [NewQueryFilter]. The zero value restricts none.
type QueryFilter = ruleset.QueryFilter

// NewQueryFilter returns the value of Spec.Queries that allows only names that match the patterns; see
// [policy.LookupRules.Patterns]. embedded means that the workload may use Docker's resolver.
//
// If the kernel cannot filter queries or the patterns are too complex, it returns the zero value and an error.
func NewQueryFilter(patterns []string, embedded bool) (QueryFilter, error) {
	support, err := queryFeatures()
	switch {
	case err != nil:
		return QueryFilter{}, fmt.Errorf("probe the kernel: %w", err)
	case !support.filters:
		return QueryFilter{}, errors.New("this kernel does not let nftables rewrite packets")
	case embedded && !support.untracks:
		return QueryFilter{}, errors.New("this kernel lacks module nft_ct (CONFIG_NFT_CT), needed for Docker's resolver")
	}
	matcher, err := ruleset.NewQueryMatcher(patterns)
	if err != nil {
		return QueryFilter{}, err
	}
	return QueryFilter{Allowed: matcher, Embedded: embedded, NoForward: !support.forwards}, nil
}

// querySupport has the kernel features that only query filters need.
type querySupport struct{ filters, forwards, untracks bool }

// queryKernel caches the first conclusive probe. It runs on demand, because most nodes filter no queries.
var queryKernel struct {
	sync.Mutex
	known *querySupport
}

func queryFeatures() (querySupport, error) {
	queryKernel.Lock()
	defer queryKernel.Unlock()
	if queryKernel.known == nil {
		s, err := probeQueries()
		if err != nil {
			return s, err
		}
		queryKernel.known = &s
	}
	return *queryKernel.known, nil
}

func probeQueries() (s querySupport, err error) {
	matcher, err := ruleset.NewQueryMatcher(nil)
	if err != nil {
		return s, err
	}
	p := &prober{}
	if p.ns, err = netns.Scratch(); err != nil {
		return s, err
	}
	defer p.ns.Close()
	if p.sock, err = nft.OpenSocket(p.ns, scratchName); err != nil {
		return s, err
	}
	defer p.sock.Close()

	loads := func(interfaces ...Interface) bool {
		tables := Compile(Spec{Mode: policy.Enforce, Interfaces: interfaces, Queries: QueryFilter{Allowed: matcher}}).Tables
		err := p.load(tables[len(tables)-1], 0)
		return !errors.Is(err, unix.EPERM) && p.works(err) // some kernels forbid rewriting in a user namespace
	}
	s.filters = loads()
	s.forwards = loads(Interface{Host: "lo", MAC: make(net.HardwareAddr, 6)})
	s.untracks = p.hasRule(ruleset.NoTrack())
	return s, p.err
}

// formerQueryTables returns the query filters that a previous daemon may have left beside the expected tables.
func formerQueryTables(expected *Ruleset) (out []*Table) {
	for _, t := range expected.Tables {
		filter := ruleset.QueryTableOf(t)
		if !strings.HasSuffix(t.Name, ruleset.QuerySuffix) && ruleset.FindTable(expected, filter) == nil {
			out = append(out, filter)
		}
	}
	return out
}
