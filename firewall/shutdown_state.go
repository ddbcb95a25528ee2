package firewall

import (
	"crypto/sha256"
	"errors"

	"github.com/bulkhead-firewall/bulkhead/internal/netns"
)

// Left names what a daemon leaves active in a workload's namespace and at its guards, for [Config] of the
// next one. It is empty where something failed, or where connections that lost their right may be there.
func (ns *Namespace) Left() string {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.pendingRevocation || ns.dirty || ns.applied == nil {
		return ""
	}
	return ns.digest(ns.have)
}

// digest is that of the transaction which would make a ruleset from nothing.
func (ns *Namespace) digest(rs *Ruleset) string {
	b, sum := ns.features.batch(), sha256.New()
	for _, c := range Diff(nil, rs) {
		b.buf = b.buf[:0]
		c.encode(b, ns.features.flags(c.Table.Place))
		sum.Write(b.buf)
	}
	return string(sum.Sum(nil))
}

// Generation is the number of the latest transaction of nftables in the node's network namespace.
func Generation() (uint32, error) {
	node, err := openNode(netns.OwnPath)
	if err != nil {
		return 0, err
	}
	defer node.Close()
	s, err := openSocket(node, "the node's namespace")
	if err != nil {
		return 0, err
	}
	n, err := s.generation()
	return n, errors.Join(err, s.close())
}

// hangs says whether the chains of a table that nobody wrote to are still where frames pass: with an interface
// the kernel takes its chains away, and counts that as no transaction.
func (s *socket) hangs(t *Table) (bool, error) {
	for _, c := range t.Chains {
		if c.Hook == nil || c.Hook.Device == "" {
			continue
		}
		now := &Chain{Name: c.Name}
		found, err := s.readHook(t, now, "table "+t.Name)
		if err != nil || !found || now.Hook == nil || *now.Hook != *c.Hook {
			return false, err
		}
	}
	return true, nil
}
