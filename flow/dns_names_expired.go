package flow

import "net/netip"

// maxExpired limits the addresses whose former name is remembered.
const maxExpired = 256

// noteExpiredLocked remembers an expired name if it matches a pattern.
func (n *Names) noteExpiredLocked(p *nameSpan) {
	if p.pattern == "" {
		return
	}
	if n.expired == nil || len(n.expired) >= maxExpired {
		n.expired = map[netip.Addr]string{}
	}
	n.expired[p.addr] = p.name
}

// Expired returns a recently expired name of an address that matches a pattern, or "".
func (n *Names) Expired(a netip.Addr) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byAddr[a] != nil {
		return ""
	}
	return n.expired[a]
}
