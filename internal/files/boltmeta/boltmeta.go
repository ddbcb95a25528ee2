// Package boltmeta reads the meta pages of a bbolt file. Unlike bbolt, it needs no lock, and a damaged file cannot crash it.
package boltmeta

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io"
)

// These constants describe bbolt's format.
const (
	magic      = 0xED0CDAED
	headerSize = 16 // bytes before the fields of a meta page
	fieldsSize = 56 // bytes that its checksum covers

	minPageSize = 1 << 9
	maxPageSize = 1 << 16
)

// Meta describes the file after a commit.
type Meta struct {
	PageSize    uint64
	Root        uint64 // the page of the root bucket
	Freelist    uint64 // the page of the freelist
	Pages       uint64 // the number of pages that are or were in use
	Transaction uint64 // each commit adds 1
}

// Read returns the newer of the two meta pages that are valid. The position of the second depends on the page size,
// which may be known only from that page itself.
func Read(file io.ReaderAt) (best Meta, err error) {
	found := false
	// Try offset 0 for the first meta page, and then each possible page size as the offset of the second.
	for at := uint64(0); at <= maxPageSize; at = max(2*at, minPageSize) {
		raw := make([]byte, headerSize+fieldsSize+8)
		if _, err := file.ReadAt(raw, int64(at)); err != nil {
			break
		}
		m, valid := parse(raw[headerSize:])
		inPlace := at == 0 || at == m.PageSize
		if !valid || !inPlace {
			continue
		}
		if !found || m.Transaction > best.Transaction {
			best = m
			found = true
		}
	}
	if !found {
		return best, errors.New("no good meta page")
	}
	return best, nil
}

// parse decodes a meta page without its header, and reports whether it is valid.
func parse(raw []byte) (m Meta, valid bool) {
	order := binary.NativeEndian
	m = Meta{
		PageSize:    uint64(order.Uint32(raw[8:])),
		Root:        order.Uint64(raw[16:]),
		Freelist:    order.Uint64(raw[32:]),
		Pages:       order.Uint64(raw[40:]),
		Transaction: order.Uint64(raw[48:]),
	}
	sum := fnv.New64a()
	sum.Write(raw[:fieldsSize])
	return m, order.Uint32(raw) == magic && order.Uint64(raw[fieldsSize:]) == sum.Sum64() && m.PageSize >= minPageSize
}
