package firewall

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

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
	stamp, err := ns.stamp()
	if err != nil {
		return ""
	}
	return stamp + ns.digest(ns.have)
}

// stamp identifies the latest nftables transaction in the workload's namespace. It ties a digest to the kernel's state:
// a backup can bring back the digest of rules that another daemon has replaced since.
func (ns *Namespace) stamp() (string, error) {
	generation, err := ns.workloadSock.Generation()
	return fmt.Sprintf("generation %d ", generation), err
}

// trustLeft decides which tables need not be read, and whether revoked connections may still be open.
func (ns *Namespace) trustLeft(cfg Config) error {
	if cfg.Left == "" {
		return nil
	}
	stamp, err := ns.stamp()
	digest, current := strings.CutPrefix(cfg.Left, stamp)
	if err != nil || !current {
		return err
	}

	ns.pendingRevocation = !ns.kept
	if cfg.Want != nil && digest == ns.digest(ns.asLoaded(cfg.Want)) {
		ns.trusted[InWorkload] = ns.kept && ns.features.tableFlags&nft.TableOwner != 0
		ns.trusted[AtNode] = cfg.Untouched
	}
	return nil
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
