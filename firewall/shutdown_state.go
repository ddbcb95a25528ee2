package firewall

import (
	"crypto/sha256"
	"errors"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Left returns a digest of the active rules, for [Config.Left] of the next daemon. It is empty if a change failed or
// revoked connections may still be open.
func (ns *Namespace) Left() string {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.pendingRevocation || ns.dirty || ns.applied == nil {
		return ""
	}
	return ns.digest(ns.have)
}

// digest hashes the transaction that would create a ruleset.
func (ns *Namespace) digest(rs *Ruleset) string {
	b := ns.features.batch()
	sum := sha256.New()
	for _, c := range Diff(nil, rs) {
		b.Buf = b.Buf[:0]
		nft.EncodeChange(c, b, ns.features.flags(c.Table.Place))
		sum.Write(b.Buf)
	}
	return string(sum.Sum(nil))
}

// Generation returns the number of the latest nftables transaction in the caller's network namespace.
func Generation() (uint32, error) {
	s, err := nft.OpenNode()
	if err != nil {
		return 0, err
	}
	n, err := s.Generation()
	return n, errors.Join(err, s.Close())
}
