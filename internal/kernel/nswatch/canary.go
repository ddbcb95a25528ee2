package nswatch

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// CanaryTable is an empty inet table without an owner, so that a flush of the ruleset deletes it
// and thereby tells of itself.
const CanaryTable = "bulkhead-tripwire"

const (
	canaryName    = "inet " + CanaryTable
	CanaryComment = "tells bulkhead when the ruleset is flushed"

	// Source: libnftnl/udata.h, uapi/linux/netfilter/nf_tables.h.
	canaryUdata    = 0 // a comment
	canaryUserdata = 6 // NFTA_TABLE_USERDATA
)

// canary lays and removes the table through a socket of its own, whose port says that a change of
// it is ours.
type canary struct {
	mu      sync.Mutex
	sock    *nft.Socket
	removed bool // for good: one that is due comes too late
}

// openCanary opens the socket in a namespace; where is for errors.
func openCanary(file *os.File, where string) (*canary, error) {
	sock, err := nft.OpenSocket(file, where)
	if err != nil {
		return nil, err
	}
	return &canary{sock: sock}, nil
}

// there says whether the table exists.
func (t *canary) there() (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sock.Get(unix.NFT_MSG_GETTABLE, nft.FamilyINet, "table "+canaryName,
		func(a *nft.Attrs) { a.Name(unix.NFTA_TABLE_NAME, CanaryTable) }, func(nft.Family, []byte) {})
}

// create makes the table, or finds it there.
func (t *canary) create() error {
	b := nft.NewBatch()
	b.Add(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, nft.FamilyINet, "table "+canaryName, func(a *nft.Attrs) {
		a.Name(unix.NFTA_TABLE_NAME, CanaryTable)
		a.Bytes(canaryUserdata, nft.Comment(canaryUdata, CanaryComment))
	})
	return t.commit("create", b, func() bool { return !t.removed })
}

// remove deletes the table; one that is gone is no error.
func (t *canary) remove() error {
	b := nft.NewBatch()
	b.Add(unix.NFT_MSG_DELTABLE, 0, nft.FamilyINet, "table "+canaryName,
		func(a *nft.Attrs) { a.Name(unix.NFTA_TABLE_NAME, CanaryTable) })
	err := t.commit("remove", b, func() bool { t.removed = true; return true })
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

func (t *canary) commit(what string, b *nft.Batch, wanted func() bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !wanted() {
		return nil
	}
	if t.sock.FD < 0 {
		return fmt.Errorf("%s canary table: %w", what, os.ErrClosed)
	}
	if err := t.sock.Commit(b); err != nil {
		return fmt.Errorf("%s canary table: %w", what, err)
	}
	return nil
}

func (t *canary) close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sock.Close()
}
