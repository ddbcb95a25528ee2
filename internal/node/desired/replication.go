package desired

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ApplyRemote applies records that other nodes wrote and reports whether they could be stored. It calls read while no
// local change can overtake the records, and report with the outcome of each. An invalid record does not block the others.
func (st *State) ApplyRemote(ctx context.Context, read func() []gossip.Record, report func(gossip.Record, error)) bool {
	st.change.Lock()
	defer st.change.Unlock()
	records := read()
	stored, err := st.applyRecords(ctx, records, report)
	if err == nil {
		return stored
	}
	for _, rec := range records {
		ok, err := st.applyRecords(ctx, []gossip.Record{rec}, report)
		stored = stored && ok
		if err != nil {
			report(rec, err)
		}
	}
	return stored
}

// CauseCluster is the cause of a generation that another node wrote.
const CauseCluster = "cluster"

// CompareIDs orders replicated keys.
func CompareIDs(a, b gossip.ID) int {
	return cmp.Or(cmp.Compare(a.Class, b.Class), cmp.Compare(a.Key, b.Key))
}

// write is one replicated key that a plan changes.
type write struct {
	ID    gossip.ID
	Value []byte // nil: deleted
}

// Writes lists the replicated keys that a plan changes: API policies and modes.
func (p *Plan) Writes() []write {
	var out []write
	for _, x := range p.Diff {
		w := write{ID: gossip.ID{Class: ClassPolicy, Key: x.StoreKey()}}
		switch {
		case x.After != nil && x.After.From == store.SourceAPI:
			w.Value = []byte(x.After.Text)
		case x.Before != nil && x.Before.From == store.SourceAPI:
		default:
			continue // a file of this node
		}
		out = append(out, w)
	}
	mode := func(service string, m *policy.Mode) {
		w := write{ID: gossip.ID{Class: ClassMode, Key: service}}
		if m != nil {
			w.Value = []byte(m.String())
		}
		out = append(out, w)
	}
	for service, m := range p.Change.Modes {
		mode(service, m)
	}
	if p.Change.DefaultMode != nil {
		mode(AllServices, *p.Change.DefaultMode)
	}
	slices.SortFunc(out, func(a, b write) int { return CompareIDs(a.ID, b.ID) })
	return out
}

// applyRecords applies records as one change. An error means that they are invalid and nothing was changed. The
// caller holds the change lock.
func (st *State) applyRecords(ctx context.Context, records []gossip.Record, report func(gossip.Record, error)) (stored bool, err error) {
	p := st.newPlan(CauseCluster)
	p.Remote = true
	for _, rec := range records {
		err := p.applyRecord(rec)
		report(rec, err)
		if err == nil {
			p.Records = append(p.Records, rec)
		}
	}
	if len(p.Modes.Own) > state.MaxModes {
		return true, fmt.Errorf("%d services with a mode of their own, limit %d", len(p.Modes.Own), state.MaxModes)
	}
	if err := p.finish(); err != nil {
		return true, err
	}
	p.stamp()
	if _, err := st.commitAndApply(ctx, p); err != nil {
		st.health.Warn("cluster follow", fmt.Sprintf("a change from another node is not active: %v", err))
		return false, nil
	}
	st.health.Warn("cluster follow", "")
	return true, nil
}

// applyRecord adds a replicated record to the plan. On error the plan is unchanged.
func (p *Plan) applyRecord(rec gossip.Record) error {
	switch rec.Class {
	case ClassPolicy:
		return p.applyPolicyRecord(rec)
	case ClassMode:
		return p.applyModeRecord(rec)
	}
	return nil // of a later version
}

func (p *Plan) applyPolicyRecord(rec gossip.Record) error {
	s, err := store.ParsePolicyRef(rec.Key)
	if err != nil {
		return err
	}
	text, there := keyOfPolicy(rec)
	old, held := p.Wanted[s]
	switch {
	case held && old.From != store.SourceAPI && there:
		return fmt.Errorf("%s is managed by %s on this node, which takes precedence; remove it there", s, old.From)
	case held && old.From != store.SourceAPI:
		return nil
	case !there:
		delete(p.Wanted, s)
		return nil
	case held && state.SameText(old.Text, text):
		return nil
	}
	parsed, err := parseStored(s, fmt.Sprintf("%s from %s", s.StoreKey(), rec.Node), text)
	if err != nil {
		return fmt.Errorf("%w; the previous version stays active", err)
	}
	p.Wanted[s] = Policy{Policy: parsed, From: store.SourceAPI, Applied: p.At}
	return nil
}

func (p *Plan) applyModeRecord(rec gossip.Record) error {
	mode, err := keyOfMode(rec)
	if err != nil {
		return err
	}
	was := &past{own: map[identity.Service]*policy.Mode{}}
	if rec.Key == AllServices {
		was.standard = &mode
	} else {
		s, err := identity.ParseService(rec.Key)
		if err != nil {
			return err
		}
		was.own[s] = mode
	}
	p.Modes = was.applyTo(p.Modes)
	return nil
}

// stamp records which nodes wrote the change, and when.
func (p *Plan) stamp() {
	writers := map[string]bool{}
	changed := map[gossip.ID]bool{}
	for _, w := range p.Writes() {
		changed[w.ID] = true
	}
	for _, rec := range p.Records {
		if !changed[rec.ID()] {
			continue
		}
		writers[rec.Node] = true
		if s, ok := p.Change.Put[rec.Key]; ok && rec.Class == ClassPolicy {
			s.Time, s.Node = uint64(rec.Time), rec.Node
			p.Change.Put[rec.Key] = s
		}
	}
	p.who = strings.Join(slices.Sorted(maps.Keys(writers)), ", ")
	if len(p.who) > MaxMessage {
		p.who = p.who[:MaxMessage]
	}
}

// Written returns the node and time of a replicated change. The node is empty for a local change.
func (p *Plan) Written() (node string, at time.Time) {
	for _, rec := range p.Records {
		if (rec.Class == ClassPolicy || rec.Class == ClassMode) && (node == "" || rec.Time.Time().Before(at)) {
			node, at = rec.Node, rec.Time.Time()
		}
	}
	return node, at
}
