package nswatch

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// CanaryTable is an empty inet table without an owner. A flush of the ruleset deletes it, which raises an event.
const CanaryTable = "bulkhead-tripwire"

const (
	canaryName    = "inet " + CanaryTable
	CanaryComment = "tells bulkhead when the ruleset is flushed"

	// Source: libnftnl/udata.h, uapi/linux/netfilter/nf_tables.h.
	udataTableComment = 0 // NFTNL_UDATA_TABLE_COMMENT
	nftaTableUserdata = 6 // NFTA_TABLE_USERDATA
)

// canary creates and removes the table through its own socket, whose port identifies those changes as Bulkhead's.
type canary struct {
	mu      sync.Mutex
	sock    *nft.Socket
	removed bool // set by remove, so that a pending recreation does nothing
}

// exists reports whether the table exists.
func (t *canary) exists() (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	head, err := t.sock.ReadHead(&nft.Table{Family: nft.FamilyINet, Name: CanaryTable})
	return head != nil, err
}

// create creates the table if it does not exist.
func (t *canary) create() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.removed {
		return nil
	}
	return t.commitLocked("create", unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, describeCanary)
}

// createCanaryThrough creates the table through another socket, which does not become its owner. It fails if the table
// exists.
func createCanaryThrough(s *nft.Socket) error {
	b := nft.NewBatch()
	b.Add(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, nft.FamilyINet, "table "+canaryName, describeCanary)
	b.Writes = true
	return s.Commit(b)
}

func describeCanary(a *nft.Attrs) {
	a.Name(unix.NFTA_TABLE_NAME, CanaryTable)
	a.Bytes(nftaTableUserdata, nft.Comment(udataTableComment, CanaryComment))
}

// remove deletes the table if it exists.
func (t *canary) remove() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removed = true
	err := t.commitLocked("remove", unix.NFT_MSG_DELTABLE, 0, func(a *nft.Attrs) { a.Name(unix.NFTA_TABLE_NAME, CanaryTable) })
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

func (t *canary) commitLocked(verb string, kind int, flags uint16, fill func(*nft.Attrs)) error {
	if t.sock.FD < 0 {
		return fmt.Errorf("%s canary table: %w", verb, os.ErrClosed)
	}
	b := nft.NewBatch()
	b.Add(kind, flags, nft.FamilyINet, "table "+canaryName, fill)
	if err := t.sock.Commit(b); err != nil {
		return fmt.Errorf("%s canary table: %w", verb, err)
	}
	return nil
}

func (t *canary) close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sock.Close()
}
