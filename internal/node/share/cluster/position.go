package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/rpc"
)

const (
	// positionWait limits how long status waits for another node.
	positionWait = 2 * time.Second
	// positionParts is the number of parts into which a query divides the owners. The request has a hash of each, and the
	// response omits those that are equal. Earlier releases send no hashes, and ignore them.
	positionParts = 64
	// omittedParts is the key in [position.NodeStates] that lists the omitted parts. No node has this name.
	omittedParts = ""
)

// position is the replication state of a node.
type position struct {
	_          struct{} `cbor:",toarray"`
	Keys       string
	NodeStates map[string][]uint64 // the epoch and sequence number of the endpoints, by owner
	Generation uint64
}

func (c *Member) position() position {
	p := position{Keys: c.State.RegistersHash(), NodeStates: map[string][]uint64{}, Generation: c.desired.Snapshot().Generation}
	for _, h := range c.State.Heads() {
		if h.Kind == gossip.Endpoints {
			p.NodeStates[h.Owner] = []uint64{h.Version.Epoch, h.Version.Seq}
		}
	}
	return p
}

func partOf(owner string) uint64 { return uint64(crc32.ChecksumIEEE([]byte(owner)) % positionParts) }

// hashes returns eight bytes for each part.
func (p *position) hashes() rpc.Raw {
	out := make([]byte, 8*positionParts)
	for owner, version := range p.NodeStates {
		sum := sha256.Sum256(fmt.Append(nil, owner, " ", version))
		part := out[8*partOf(owner):][:8]
		subtle.XORBytes(part, part, sum[:8])
	}
	return out
}

// without returns a copy that lacks the owners in some parts.
func (p position) without(parts []uint64) position {
	var omitted [positionParts]bool
	for _, i := range parts {
		omitted[i%positionParts] = true
	}
	all := p.NodeStates
	p.NodeStates = map[string][]uint64{}
	for owner, version := range all {
		if owner != omittedParts && !omitted[partOf(owner)] {
			p.NodeStates[owner] = version
		}
	}
	return p
}

// responseTo omits the parts that the sender of some hashes has too.
func (p position) responseTo(theirs rpc.Raw) position {
	mine := p.hashes()
	if len(theirs) != len(mine) {
		return p
	}
	var equal []uint64
	for i := range uint64(positionParts) {
		if bytes.Equal(mine[8*i:][:8], theirs[8*i:][:8]) {
			equal = append(equal, i)
		}
	}
	p = p.without(equal)
	p.NodeStates[omittedParts] = equal
	return p
}

// onPosition returns the position of this node.
func (c *Member) onPosition(_ context.Context, _ string, hashes rpc.Raw) (position, error) {
	return c.position().responseTo(hashes), nil
}

// compare returns the number of changes that the sender of a response lacks, and the number that p lacks.
func (p *position) compare(response position) (behind, ahead uint64) {
	omitted := response.NodeStates[omittedParts]
	mine, theirs := p.without(omitted), response.without(omitted)
	return mine.aheadOf(&theirs), theirs.aheadOf(&mine)
}

// aheadOf returns the number of changes that p has and another position lacks.
func (p *position) aheadOf(o *position) (n uint64) {
	for owner := range p.NodeStates {
		mine, valid := p.versionOf(owner)
		if !valid {
			continue
		}
		theirs, known := o.versionOf(owner)
		switch {
		case !known || mine.Epoch > theirs.Epoch:
			n += max(mine.Seq, 1) // a new epoch counts even without changes
		case mine.Epoch == theirs.Epoch && mine.Seq > theirs.Seq:
			n += mine.Seq - theirs.Seq
		}
	}
	return n
}

// versionOf returns the version of the endpoints of a node, or false if it is missing or malformed.
func (p *position) versionOf(owner string) (gossip.Version, bool) {
	pair := p.NodeStates[owner]
	if len(pair) != 2 {
		return gossip.Version{}, false
	}
	return gossip.Version{Epoch: pair[0], Seq: pair[1]}, true
}

// queryPositions fills in the replication state of live members.
func (c *Member) queryPositions(ctx context.Context, members []api.ClusterMember) {
	mine := c.position()
	hashes := mine.hashes()
	rows := make([]*api.ClusterMember, len(members))
	for i := range members {
		rows[i] = &members[i]
	}
	fanout.Each(fanout.WithWait(ctx, positionWait), rows, func(ctx context.Context, m *api.ClusterMember) {
		switch {
		case m.Node == c.cfg.Node:
			m.Agrees = true
			m.Generation = mine.Generation
			m.Heard = c.now()
			return
		case m.State != string(gossip.Alive):
			return
		}
		theirs, err := c.calls.position.Ask(ctx, m.Node, hashes)
		if err != nil {
			m.Error = fanout.Missing(m.Node, err).Reason
			return
		}
		m.Behind, m.Ahead = mine.compare(theirs)
		m.Agrees = theirs.Keys == mine.Keys
		m.Generation = theirs.Generation
	})
}
