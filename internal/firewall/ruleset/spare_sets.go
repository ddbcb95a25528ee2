package ruleset

import (
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
)

// WithSpare returns a set with counters, followed by its spare set; see [nftnames.SpareSet].
func WithSpare(counted *nft.Set) []*nft.Set {
	spare := &nft.Set{
		Name:    nftnames.SpareSet(counted.Name),
		Key:     counted.Key,
		Dynamic: true,
		Size:    nftnames.SpareSize,
		Timeout: counted.Timeout,
	}
	return []*nft.Set{counted, spare}
}

// OnlyReports reports whether a set records connections for the daemon, and has no effect on verdicts.
func OnlyReports(s *nft.Set) bool { return s.Counted || nftnames.IsSpareSet(s.Name) }
