package main

import (
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// floor measures the least CPU time that the kernel needs to update a peer: a prepared transaction on an open socket,
// which adds one address to a set or deletes it. It has as many namespaces as the node, without rules or a daemon.
type floor struct {
	sockets []*nft.Socket
	peers   int
	added   bool // the sets have the extra address
}

func newFloor(namespaces, peers int) *floor {
	f := &floor{peers: peers}
	for range namespaces {
		ns := must(netns.Scratch())
		s, b := must(nft.OpenSocket(ns, "a scratch namespace")), nft.NewBatch()
		check(ns.Close()) // the socket keeps the namespace
		b.Add(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, unix.NFPROTO_INET, "table", func(a *nft.Attrs) { a.Name(unix.NFTA_TABLE_NAME, "floor") })
		b.Add(unix.NFT_MSG_NEWSET, unix.NLM_F_CREATE, unix.NFPROTO_INET, "set", func(a *nft.Attrs) {
			a.Name(unix.NFTA_SET_TABLE, "floor")
			a.Name(unix.NFTA_SET_NAME, "peers")
			a.U32(unix.NFTA_SET_KEY_LEN, 4)
			a.U32(unix.NFTA_SET_ID, 1)
		})
		check(s.Commit(b))
		const perMessage = 1000 // an attribute is limited to 64 KiB
		for first := 0; first < peers; first += perMessage {
			check(s.Commit(elements(unix.NFT_MSG_NEWSETELEM, first, min(first+perMessage, peers))))
		}
		f.sockets = append(f.sockets, s)
	}
	return f
}

// elements returns a transaction for the addresses with the numbers from first to end, exclusive.
func elements(operation, first, end int) *nft.Batch {
	b := nft.NewBatch()
	b.Add(operation, unix.NLM_F_CREATE, unix.NFPROTO_INET, "elements", func(a *nft.Attrs) {
		a.Name(unix.NFTA_SET_ELEM_LIST_TABLE, "floor")
		a.Name(unix.NFTA_SET_ELEM_LIST_SET, "peers")
		a.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func() {
			for i := first; i < end; i++ {
				a.Nest(unix.NFTA_LIST_ELEM, func() {
					a.Nest(unix.NFTA_SET_ELEM_KEY, func() { a.Bytes(unix.NFTA_DATA_VALUE, offset("10.128.0.0", i).AsSlice()) })
				})
			}
		})
	})
	return b
}

// round updates every namespace once, and returns the CPU time of one transaction.
func (f *floor) round() time.Duration {
	operation := unix.NFT_MSG_NEWSETELEM
	if f.added {
		operation = unix.NFT_MSG_DELSETELEM
	}
	f.added = !f.added
	batches := make([]*nft.Batch, len(f.sockets))
	for i := range batches {
		batches[i] = elements(operation, f.peers, f.peers+1)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := readClock(unix.CLOCK_THREAD_CPUTIME_ID)
	for i, s := range f.sockets {
		check(s.Commit(batches[i]))
	}
	return (readClock(unix.CLOCK_THREAD_CPUTIME_ID) - before) / time.Duration(len(f.sockets))
}

// transactions returns the number of nftables transactions so far, in the node's namespace and those of its pods.
func (n *node) transactions() (sum int) {
	paths := []string{netns.OwnPath}
	for _, p := range n.pods {
		paths = append(paths, p.netns)
	}
	for _, path := range paths {
		ns := must(os.Open(path))
		s := must(nft.OpenSocket(ns, path))
		sum += int(must(s.Generation()))
		check(s.Close())
		check(ns.Close())
	}
	return sum
}
