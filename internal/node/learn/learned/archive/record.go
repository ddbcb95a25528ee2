package archive

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/bits"
	"strings"
	"unicode"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/buckets"
)

// record is immutable once it is in the archive.
type record struct {
	edge   flow.Edge
	labels [2]identity.Labels // of client and server: a job's pods may be long gone when policy is generated
	sum    uint64
}

type recordJSON struct {
	Edge   json.RawMessage    `json:"edge"`
	Labels [2]identity.Labels `json:"labels"`
}

// mergeRecords returns a new record; old may be nil.
func mergeRecords(id string, old, r *record) *record {
	out := &record{edge: flow.Edge{Key: r.edge.Key, Labelled: r.edge.Labelled}}
	for _, x := range []*record{old, r} {
		if x == nil {
			continue
		}
		out.edge.Merge(&x.edge)
		for i, l := range x.labels {
			if len(l) > 0 {
				out.labels[i] = l
			}
		}
	}
	out.sum = out.checksum(id)
	return out
}

// checksum covers the fields that affect policy and retention. Counts and times are coarse, so that more of the same
// traffic causes no transfer.
func (r *record) checksum(id string) uint64 {
	e := &r.edge
	lastDay := e.Last.Unix() / (24 * 60 * 60)
	text := fmt.Appendln(nil, id, lastDay, e.Held != "", e.Decision.Modified().UnixNano(), e.Early, len(e.VIPs.Items),
		len(r.labels[0]) > 0, len(r.labels[1]) > 0, bits.Len64(e.Activity))
	for _, t := range []flow.Tally{e.AtClient, e.AtServer} {
		text = fmt.Appendln(text, bits.Len64(t.Allowed), t.Denied > 0, t.WouldDeny > 0, t.Unanswered > 0)
	}
	if e.InContainer { // appended only if set, so that the checksums of earlier releases stay valid
		text = append(text, "container"...)
	}
	if !e.PodAddrAt.IsZero() {
		text = append(text, "pod"...)
	}
	return hash(text)
}

// details counts the listed values that the checksum omits. The counts of an edge may be archived before them.
func (r *record) details() int {
	e := &r.edge
	return len(e.Clients.Items) + len(e.Servers.Items) + len(e.Names.Items) + len(e.Addrs.Items) + len(e.Times)
}

func hash(text []byte) uint64 {
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

func bucketOf(id string) int { return int(hash([]byte(id)) % buckets.Count) }

// encode returns nil for a nil record, and for one that cannot be encoded within maxRecord even without labels.
func (r *record) encode() []byte {
	if r == nil {
		return nil
	}
	edge, err := flow.EncodeEdge(r.edge)
	if err != nil {
		return nil
	}
	for _, j := range []recordJSON{{edge, r.labels}, {Edge: edge}} {
		if raw, err := json.Marshal(j); err == nil && len(raw) <= maxRecord {
			return raw
		}
	}
	return nil
}

func (a *Archive) mergeEncoded(raw []byte) error {
	if len(raw) > maxRecord {
		return fmt.Errorf("archived edge: %d bytes, limit %d", len(raw), maxRecord)
	}
	var j recordJSON
	if err := json.Unmarshal(raw, &j); err != nil {
		return fmt.Errorf("archived edge: %w", err)
	}
	e, err := flow.DecodeEdge(j.Edge)
	if err != nil {
		return err
	}
	if strings.ContainsFunc(e.Key.String(), unicode.IsControl) {
		return fmt.Errorf("archived edge %q: contains control characters", e.Key)
	}
	a.merge(&record{edge: e, labels: j.Labels})
	return nil
}
