package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/files/boltmeta"
)

// ErrDamaged indicates that the file of the store is inconsistent.
var ErrDamaged = errors.New("damaged")

// bbolt maps its file and trusts it, so a damaged page crashes the program when it is read, or corrupts other pages on
// a write. The file is therefore checked page by page before it is opened. These constants describe bbolt's format.
const (
	boltHeader  = 16 // bytes before a page's elements: id, flags, count, overflow
	boltElement = 16

	boltBranch   = 0x01
	boltLeaf     = 0x02
	boltFreelist = 0x10

	boltBucketElement = 0x01 // the flag of a leaf element whose value is a nested bucket

	boltMaxDepth = 64

	boltMetaPages = 2 // the file starts with these
	boltMinPages  = 4 // a new file has the meta pages, a freelist and a root page
)

var boltOrder = binary.NativeEndian

// checkStore verifies that a file is a consistent store or does not exist yet.
func checkStore(file string) error {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if err := lockShared(f); err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() == 0 { // bbolt initializes an empty file
		return nil
	}
	c := storeCheck{file: f, size: uint64(info.Size())}
	if err := c.run(); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// lockShared waits for writers of the file, as long as bbolt would.
func lockShared(f *os.File) error {
	deadline := time.Now().Add(lockWait)
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return err
		}
		if time.Now().After(deadline) {
			return ErrHeld
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// storeCheck is the state of the check of one file.
type storeCheck struct {
	file     *os.File
	size     uint64
	pageSize uint64
	pages    uint64 // the number of pages that are or were in use
	seen     []bool // by page number: the tree or the freelist refers to the page
}

// run checks the meta page, the tree and the freelist.
func (c *storeCheck) run() error {
	m, err := boltmeta.Read(c.file)
	if err != nil {
		return err
	}
	c.pageSize = m.PageSize
	c.pages = m.Pages
	if c.pages < boltMinPages || c.pages*c.pageSize > c.size {
		return fmt.Errorf("%d bytes, want %d pages of %d", c.size, c.pages, c.pageSize)
	}
	c.seen = make([]bool, c.pages)
	if err := c.tree(m.Root, 0, nil, nil); err != nil {
		return err
	}
	if m.Freelist == ^uint64(0) { // no freelist is stored
		return nil
	}
	return c.freelist(m.Freelist)
}

// page reads a page with its overflow pages, and marks them as used.
func (c *storeCheck) page(id uint64) ([]byte, error) {
	if id < boltMetaPages || id >= c.pages {
		return nil, fmt.Errorf("page %d of %d", id, c.pages)
	}
	var head [boltHeader]byte
	if _, err := c.file.ReadAt(head[:], int64(id*c.pageSize)); err != nil {
		return nil, err
	}
	overflow := uint64(boltOrder.Uint32(head[12:]))
	if boltOrder.Uint64(head[:]) != id || id+overflow >= c.pages {
		return nil, fmt.Errorf("page %d is not in its place", id)
	}
	for i := id; i <= id+overflow; i++ {
		if c.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		c.seen[i] = true
	}
	raw := make([]byte, (overflow+1)*c.pageSize)
	_, err := io.ReadFull(io.NewSectionReader(c.file, int64(id*c.pageSize), int64(len(raw))), raw)
	return raw, err
}

// tree checks a page and its descendants. Their keys must be at least low and less than high; nil means no limit.
func (c *storeCheck) tree(id uint64, depth int, low, high []byte) error {
	if depth > boltMaxDepth {
		return fmt.Errorf("page %d: deeper than %d", id, boltMaxDepth)
	}
	raw, err := c.page(id)
	if err == nil {
		err = c.elements(raw, depth, low, high)
	}
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// elements checks the elements of a page, or of a small bucket that is inlined in its parent's page.
func (c *storeCheck) elements(raw []byte, depth int, low, high []byte) error {
	elements, err := parseElements(raw, low, high)
	if err != nil {
		return err
	}
	for i, e := range elements {
		nextKey := high
		if i+1 < len(elements) {
			nextKey = elements[i+1].key
		}
		switch {
		case e.inBranch:
			err = c.tree(e.child, depth+1, e.key, nextKey)
		case e.flags == boltBucketElement:
			err = c.bucket(e.value, depth+1)
		case e.flags != 0:
			err = fmt.Errorf("flags %#x", e.flags)
		}
		if err != nil {
			return fmt.Errorf("element %d: %w", i, err)
		}
	}
	return nil
}

// bucket checks a nested bucket, which has either the number of its root page or, if that is 0, an inline page.
func (c *storeCheck) bucket(value []byte, depth int) error {
	if len(value) < boltHeader {
		return fmt.Errorf("bucket of %d bytes", len(value))
	}
	if root := boltOrder.Uint64(value); root != 0 {
		return c.tree(root, depth, nil, nil)
	}
	inline := value[boltHeader:]
	if len(inline) < boltHeader || pageFlags(inline) != boltLeaf {
		return errors.New("bucket without a page")
	}
	return c.elements(inline, depth, nil, nil)
}

// freelist checks that no used page is listed as free, because it would be overwritten.
func (c *storeCheck) freelist(id uint64) error {
	raw, err := c.page(id)
	if err != nil {
		return fmt.Errorf("free pages: %w", err)
	}
	count := uint64(pageCount(raw))
	ids := raw[boltHeader:]
	if count == 0xFFFF { // the count does not fit in its field, and precedes the first element
		count = boltOrder.Uint64(ids)
		ids = ids[8:]
	}
	if pageFlags(raw) != boltFreelist || count > uint64(len(ids)/8) {
		return fmt.Errorf("free pages: flags %#x, %d of them", pageFlags(raw), count)
	}
	for i := range count {
		free := boltOrder.Uint64(ids[8*i:])
		if free < boltMetaPages || free >= c.pages || c.seen[free] {
			return fmt.Errorf("free pages: page %d is used, or there is none", free)
		}
		c.seen[free] = true
	}
	return nil
}
