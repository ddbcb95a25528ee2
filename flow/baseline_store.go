package flow

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Dirty returns the known edges that changed since it was last called, sorted.
func (b *Baseline) Dirty() []Known {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make([]Known, 0, len(b.dirty))
	for k := range b.dirty {
		out = append(out, *b.known[k])
	}
	clear(b.dirty)
	slices.SortFunc(out, func(a, b Known) int { return a.Key.Compare(b.Key) })
	return out
}

// Redo takes a result of [Baseline.Dirty] that could not be stored, so that the next call of Dirty
// returns it again.
func (b *Baseline) Redo(list []Known) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range list {
		if b.known[e.Key] != nil {
			b.dirty[e.Key] = struct{}{}
		}
	}
}

// Restore adds stored edges. Locks are not stored, because they follow from the modes of the services.
func (b *Baseline) Restore(list []Known) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range list {
		added := b.addLocked(e)
		if added {
			b.known[e.Key.AnyNode()].Labelled = e.Labelled
		}
		delete(b.dirty, e.Key) // it is already stored
	}
}

// knownJSON is the stored form of a Known.
type knownJSON struct {
	keyJSON
	How      How       `json:"how"`
	At       time.Time `json:"at"`
	ByClient bool      `json:"byClient"`
	ByServer bool      `json:"byServer"`
}

// EncodeKnown returns the value to store under [Key.ID].
func EncodeKnown(e Known) ([]byte, error) {
	return json.Marshal(knownJSON{e.Key.json(e.Labelled), e.How, e.At, e.ByClient, e.ByServer})
}

// DecodeKnown parses the output of [EncodeKnown].
func DecodeKnown(data []byte) (Known, error) {
	var j knownJSON
	if err := json.Unmarshal(data, &j); err != nil {
		return Known{}, fmt.Errorf("stored baseline: %w", err)
	}
	k, err := j.key()
	if err != nil {
		return Known{}, fmt.Errorf("stored baseline: %w", err)
	}
	return Known{Key: k, How: j.How, At: j.At, ByClient: j.ByClient, ByServer: j.ByServer, Labelled: !j.Owned}, nil
}
