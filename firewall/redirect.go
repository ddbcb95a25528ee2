package firewall

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// natCache caches whether the namespace has NAT rules.
type natCache struct {
	generation uint32 // nftables generation at which the chains were last listed
	nat        bool   // a chain translates addresses

	mu     sync.Mutex // protects the following fields, so that LegacyNAT never waits for a transaction
	closed bool
	legacy []*os.File // the namespace's lists of iptables' tables
}

// legacyTables list the iptables-legacy tables of the calling thread's namespace. nftables does not show those tables,
// and their creation raises no event.
var legacyTables = []string{"/proc/thread-self/net/ip_tables_names", "/proc/thread-self/net/ip6_tables_names"}

// Redirects reports whether the namespace has NAT rules that may rewrite packets on its interfaces, which requires
// Spec.Redirected.
func (ns *Namespace) Redirects() (bool, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return false, err
	}
	generation, err := ns.workloadSock.Generation()
	if err != nil {
		return false, err
	}
	r := &ns.natCache
	if r.generation != generation {
		found, err := translates(ns.workloadSock)
		if err != nil {
			return false, err
		}
		r.generation = generation
		r.nat = found
	}
	if r.nat {
		return true, nil
	}
	return ns.LegacyNAT()
}

// maxSourceChains limits the source NAT chains whose rules are read. A namespace with more counts as translating.
const maxSourceChains = 8

// translates reports whether nftables has a chain for destination NAT or a rule for source NAT.
func translates(s *nft.Socket) (found bool, err error) {
	var sourceChains []natChain
	err = s.Dump(unix.NFT_MSG_GETCHAIN, 0, "chains", nil, func(f Family, attrs []byte) {
		hook := nft.Find(attrs, unix.NFTA_CHAIN_HOOK)
		if found || hook == nil || nft.CString(nft.Find(attrs, unix.NFTA_CHAIN_TYPE)) != "nat" {
			return
		}
		switch nft.BE32(nft.Find(hook, unix.NFTA_HOOK_HOOKNUM)) {
		case nft.HookPrerouting:
			found = true
		case nft.HookPostrouting:
			sourceChains = append(sourceChains, natChain{
				family: f,
				table:  nft.CString(nft.Find(attrs, unix.NFTA_CHAIN_TABLE)),
				name:   nft.CString(nft.Find(attrs, unix.NFTA_CHAIN_NAME)),
			})
			found = len(sourceChains) > maxSourceChains
		}
	})
	for _, c := range sourceChains {
		if found || err != nil {
			break
		}
		found, err = c.hasRules(s)
	}
	return found, err
}

// natChain identifies a chain for source NAT.
type natChain struct {
	family      Family
	table, name string
}

// hasRules reports whether the chain has rules other than those for Docker's resolver, which ordinary containers have.
func (c natChain) hasRules(s *nft.Socket) (found bool, err error) {
	selectChain := func(a *nft.Attrs) {
		a.Name(unix.NFTA_RULE_TABLE, c.table)
		a.Name(unix.NFTA_RULE_CHAIN, c.name)
	}
	err = s.Dump(unix.NFT_MSG_GETRULE, c.family, "source NAT rules", selectChain, func(_ Family, attrs []byte) {
		exprs := nft.Find(attrs, unix.NFTA_RULE_EXPRESSIONS)
		found = found || !bytes.Contains(exprs, ruleset.EmbeddedResolver.AsSlice())
	})
	return found, err
}

// LegacyNAT reports whether the namespace has a nat table of iptables-legacy, whose creation raises no event. It
// takes microseconds and does not wait for Apply.
func (ns *Namespace) LegacyNAT() (bool, error) {
	r := &ns.natCache
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false, os.ErrClosed
	}
	if r.lacksFilesLocked() {
		r.closeFilesLocked()
		if err := netns.EnterFile(ns.file, r.openFilesLocked); err != nil {
			return false, err
		}
	}
	for _, f := range r.legacy {
		var names [256]byte // enough for the names of all five iptables tables
		n, err := f.ReadAt(names[:], 0)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		if slices.Contains(strings.Fields(string(names[:n])), "nat") {
			return true, nil
		}
	}
	return false, nil
}

// lacksFilesLocked reports whether more of the legacyTables exist than are open.
func (r *natCache) lacksFilesLocked() bool {
	if len(r.legacy) >= len(legacyTables) {
		return false
	}
	existing := 0
	for _, name := range legacyTables { // these files exist in all namespaces or in none
		if _, err := os.Stat(name); err == nil {
			existing++
		}
	}
	return len(r.legacy) < existing
}

// openFilesLocked opens the legacyTables that exist, in the namespace of the calling thread.
func (r *natCache) openFilesLocked() error {
	for _, name := range legacyTables {
		f, err := os.Open(name)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		r.legacy = append(r.legacy, f)
	}
	return nil
}

func (r *natCache) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.closeFilesLocked()
}

func (r *natCache) closeFilesLocked() {
	for _, f := range r.legacy {
		_ = f.Close()
	}
	r.legacy = nil
}
