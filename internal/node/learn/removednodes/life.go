package removednodes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// maxServices limits the services that other nodes note for a life. Beyond it, a life concerns all services.
	maxServices = 256
	// maxText limits a name or a reason, in bytes.
	maxText = 512
)

// Life is what the cluster keeps of the history of one node. Its lists are never changed in place.
type Life struct {
	Node string    `json:"node"`
	Born time.Time `json:"born,omitzero"` // see record.Progress; zero if its daemon never answered

	Summary summary `json:"summary,omitzero"` // by the node itself; zero if it has reached no replica

	// The other nodes write these.
	First    time.Time `json:"first"`
	Seen     time.Time `json:"seen"`               // it belonged to the cluster until then
	Services []string  `json:"services,omitempty"` // that ran on it after the summary, while its daemon did not answer
}

// key identifies a life. The name alone does not, because names return.
type key struct {
	node string
	born int64
}

func (l *Life) key() key { return key{l.Node, l.Born.UnixMilli()} }

// merge combines two copies of a life, with the same result in any order.
func merge(a, b Life) Life {
	if b.Summary.Until.After(a.Summary.Until) {
		a, b = b, a
	}
	if a.Summary.Until.Equal(b.Summary.Until) {
		a.Services = withServices(a.Services, b.Services)
	}
	a.First, a.Seen = ordered.Earlier(a.First, b.First), ordered.Later(a.Seen, b.Seen)
	return a
}

// withServices returns the union of two lists. The empty name stands for all services.
func withServices(a, b []string) []string {
	all := ordered.Union(slices.Concat(a, b))
	if len(all) > maxServices || slices.Contains(all, "") {
		return []string{""}
	}
	return all
}

// sum changes whenever merge changes a life.
func (l *Life) sum() uint64 {
	return hash(fmt.Sprint(l.key(), l.Summary.Until.UnixMilli(), l.First.UnixMilli(), l.Seen.UnixMilli(), l.Services))
}

func hash(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	x := h.Sum64()
	x = (x ^ x>>32) * 0x9e3779b97f4a7c15 // FNV alone ranks similar names alike
	return x ^ x>>32
}

// size estimates the memory of a life, in periods.
func (l *Life) size() int {
	return 8 + len(l.Summary.Runs) + len(l.Summary.States) + len(l.Summary.Gaps) + len(l.Services)
}

// check validates a life from another node or from a file.
func (l *Life) check() error {
	s := &l.Summary
	valid := l.Node != "" && len(l.Node) <= maxText && len(l.Services) <= maxServices &&
		len(s.Runs) <= maxRuns && len(s.States) <= maxRuns && len(s.Gaps) <= maxGaps &&
		!slices.ContainsFunc(s.Runs, func(r run) bool { return r.State < 0 || r.State >= len(s.States) })
	text, err := json.Marshal(l)
	if !valid || len(text) > maxText*l.size() {
		err = cmp.Or(err, fmt.Errorf("summary of node %.64q: invalid or too large", l.Node))
	}
	return err
}
