package archive

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
)

// maxFetched limits the remembered sums. Forgetting them costs one more transfer.
const maxFetched = 16_384

// Summary describes one node's copy.
type Summary struct {
	Sums      buckets.Sums         `json:"sums,omitzero"`
	Hours     int                  `json:"hours,omitempty"`
	Forgotten map[string]tombstone `json:"forgotten,omitempty"`
}

// Summary describes this node's copy.
func (a *Archive) Summary() Summary {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Summary{a.sums, a.meta.Hours, maps.Clone(a.meta.Forgotten)}
}

// Pull merges another node's copy. fetch sends a request to that node's [Archive.Serve].
func (a *Archive) Pull(theirs Summary, fetch func(request []byte) ([]byte, error)) error {
	a.pulling.Lock()
	defer a.pulling.Unlock()
	a.mergeMeta(theirs.Hours, theirs.Forgotten)
	a.mu.Lock()
	own := a.sums
	a.mu.Unlock()

	for b := range buckets.Differing(own, theirs.Sums, 0) {
		sum := theirs.Sums[b]
		a.mu.Lock()
		known := sum == 0 || a.fetched[sum]
		a.mu.Unlock()
		if known {
			continue
		}
		lines, err := fetch([]byte{byte(b)})
		if err != nil {
			return err
		}
		for line := range bytes.Lines(lines) {
			if err := a.mergeEncoded(bytes.TrimSpace(line)); err != nil {
				return err
			}
		}
		a.mu.Lock()
		if len(a.fetched) >= maxFetched {
			clear(a.fetched)
		}
		a.fetched[sum] = true
		a.mu.Unlock()
	}
	return nil
}

// Serve responds to a request of [Archive.Pull] with one bucket, a record per line.
func (a *Archive) Serve(request []byte) (lines []byte, err error) {
	if len(request) != 1 || request[0] >= buckets.Count {
		return nil, fmt.Errorf("archive request %.8x: want a bucket number below %d", request, buckets.Count)
	}
	a.mu.Lock()
	records := slices.Collect(maps.Values(a.records[request[0]]))
	a.mu.Unlock()
	for _, r := range records {
		if raw := r.encode(); raw != nil {
			lines = append(lines, raw...)
			lines = append(lines, '\n')
		}
	}
	return lines, nil
}
