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
	canaryUdata    = 0 // a comment
	canaryUserdata = 6 // NFTA_TABLE_USERDATA
)

// canary creates and removes the table through its own socket, whose port identifies those changes as Bulkhead's.
type canary struct {
	mu      sync.Mutex
	sock    *nft.Socket
	removed bool // set by remove, so that a pending recreation does nothing
}

// openCanary opens the socket in a namespace. where names the namespace in errors.
func openCanary(file *os.File, where string) (*canary, error) {
	sock, err := nft.OpenSocket(file, where)
	if err != nil {
		return nil, err
	}
	return &canary{sock: sock}, nil
}

// there reports whether the table exists.
func (t *canary) there() (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sock.Get(unix.NFT_MSG_GETTABLE, nft.FamilyINet, "table "+canaryName,
		func(a *nft.Attrs) { a.Name(unix.NFTA_TABLE_NAME, CanaryTable) }, func(nft.Family, []byte) {})
}

// create creates the table if it does not exist.
func (t *canary) create() error {
	b := nft.NewBatch()
	b.Add(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, nft.FamilyINet, "table "+canaryName, func(a *nft.Attrs) {
		a.Name(unix.NFTA_TABLE_NAME, CanaryTable)
		a.Bytes(canaryUserdata, nft.Comment(canaryUdata, CanaryComment))
	})
	return t.commit("create", b, func() bool { return !t.removed })
}

// remove deletes the table if it exists.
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
