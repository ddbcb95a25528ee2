package desired

import (
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Hosts that ran alone can have different policies of one name, as those with equally named Compose projects do. Neither
// version was meant to replace the other, and combining them would grant permissions that no user saw. Each node therefore
// keeps its version and reports the conflict, until a user writes the policy in the cluster.

// FirstWrite is the timestamp of state from before a node joined. Any write in the cluster overrides it.
const FirstWrite = gossip.Timestamp(1) << 16

// JoinConflict is the reason why a node keeps its own version of a policy.
type JoinConflict struct {
	Policy store.PolicyRef
	Node   string // that keeps its version
	Other  string // that wrote or deleted the other one
}

func (c JoinConflict) Error() string {
	return fmt.Sprintf("%s differed between %s and %s when they joined, so %[2]s keeps its version; "+
		"equal names are one service in a cluster, and the next change of this policy applies to both nodes; "+
		"on %[2]s, apply a version with the rules of both, which bulkhead policy generate writes from their traffic",
		c.Policy, c.Node, c.Other)
}

// broughtPolicies are the policies that were applied while this node ran alone.
type broughtPolicies struct {
	joined time.Time
	texts  map[string]store.Hash // by key in the store
}

// NoteJoin records which of the stored policies this node brings into the cluster. wasMember is set if the node has stored
// the state of a cluster before. Call it before ApplyRemote.
func (st *State) NoteJoin(wasMember bool) error {
	st.change.Lock()
	defer st.change.Unlock()

	stored, err := st.store.Policies()
	if err != nil {
		return err
	}
	b := &st.brought
	b.texts = map[string]store.Hash{}
	var newest time.Time
	for key, p := range stored {
		if p.Time == 0 {
			b.texts[key] = store.HashOf(p.Text)
			newest = ordered.Later(newest, p.Applied)
		}
	}

	if err := store.ReadValue(st.store, store.Joined, &b.joined); err != nil {
		return err
	}
	switch {
	case !b.joined.IsZero() && !newest.After(b.joined): // a member restarts
		return nil
	case b.joined.IsZero() && wasMember && !newest.IsZero(): // it joined under a release that stored no time
		b.joined = newest
	default:
		b.joined = ordered.Later(newest, st.now())
	}
	return store.PutValue(st.store, store.Joined, b.joined)
}

// joinConflict returns an error if a record would replace or delete a policy that its writer cannot have known. The caller
// holds the change lock.
func (st *State) joinConflict(p *Plan, rec gossip.Record) error {
	ref, err := store.ParsePolicyRef(rec.Key)
	if err != nil {
		return err
	}
	active, exists := p.Wanted[ref]
	if !exists || active.From != store.SourceAPI {
		return nil
	}

	hash, brought := st.brought.texts[rec.Key]
	predatesJoin := brought && rec.Time.Time().Before(st.brought.joined) && hash == store.HashOf(active.Text)
	if (rec.Time == FirstWrite || predatesJoin) && !hasText(rec, active.Text) {
		return JoinConflict{Policy: ref, Node: st.cfg.Node, Other: rec.Node}
	}
	return nil
}

// reasserted returns a write for each policy that a request applies unchanged while the cluster has another version. That
// ends a conflict in favor of this node.
func (p *Plan) reasserted(keys *gossip.State) (out []write) {
	for i := range p.Given {
		ref := state.PolicyRefOf(&p.Given[i])
		wanted := p.Wanted[ref]
		if wanted.From != store.SourceAPI || !wanted.Same(p.Before.ByRef[ref]) {
			continue
		}
		if rec, known := keys.Look(ClassPolicy, ref.StoreKey()); known && !hasText(rec, wanted.Text) {
			out = append(out, write{ID: rec.ID(), Value: []byte(wanted.Text)})
		}
	}
	return out
}

func hasText(rec gossip.Record, text string) bool { return state.SameText(string(rec.Value), text) }
