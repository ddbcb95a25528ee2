package desired

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// ClassQuarantine is the class of the replicated keys of quarantines. The key is [state.QuarantineOrder.Key], and the
// value is a quarantineValue. A lift has one too, because a deletion cannot be signed and would be forgotten.
// Earlier releases pass these records on, and ignore them.
const ClassQuarantine = "quarantine"

// IsUrgent reports whether a record must not wait for other changes. It is [gossip.Config.Urgent].
func IsUrgent(rec gossip.Record) bool { return TurnsSwitchOn(rec) || rec.Class == ClassQuarantine }

// quarantineRecord is a record with its order.
type quarantineRecord struct {
	gossip.Record
	order state.QuarantineOrder
}

// quarantineValue is the document of an order with its author and its service, which a signature does not cover.
type quarantineValue struct {
	Document string `json:"document"`
	Who      string `json:"who"`
	Service  string `json:"service,omitempty"`
}

func encodeQuarantine(document []byte, o state.QuarantineOrder) []byte {
	value, _ := json.Marshal(quarantineValue{string(document), o.Who, o.Service}) // it has only strings
	return value
}

func readQuarantine(rec gossip.Record) (quarantineRecord, *sign.Document, error) {
	var value quarantineValue
	var d *sign.Document
	err := json.Unmarshal(rec.Value, &value)
	if err == nil {
		d, err = sign.Open([]byte(value.Document))
	}
	if err != nil {
		return quarantineRecord{}, nil, fmt.Errorf("quarantine %s: %w", rec.Key, err)
	}
	o, err := state.QuarantineOrderOf(d)
	if err == nil && o.Key() != rec.Key {
		err = errors.New("another document")
	}
	if err != nil {
		return quarantineRecord{}, nil, fmt.Errorf("quarantine %s: %w", rec.Key, err)
	}
	o.Since, o.Who, o.Service = rec.Time.Time(), value.Who, value.Service
	return quarantineRecord{rec, o}, d, nil
}

// checkQuarantine verifies a replicated quarantine.
func (s signing) checkQuarantine(rec gossip.Record) (rank uint64, err error) {
	_, d, err := readQuarantine(rec)
	if err != nil {
		return 0, err
	}
	return s.verify(d)
}

// lifted returns the record that ends a quarantine. It is only one tick later, so any node can write it without replacing
// an order that it has not received.
func (r quarantineRecord) lifted(who string) quarantineRecord {
	r.order.Lift, r.order.Until, r.order.Who = true, time.Time{}, who
	r.Time++
	r.Value = encodeQuarantine(r.order.Document().Text(), r.order)
	return r
}

// draftQuarantineLocked returns the record for an order, without publishing it. signed is its document, or nil.
func (st *State) draftQuarantineLocked(o state.QuarantineOrder, signed []byte) (quarantineRecord, error) {
	document := signed
	if signed == nil {
		document = o.Document().Text()
	}
	rec := gossip.Record{Class: ClassQuarantine, Key: o.Key(), Node: st.cfg.Node, Value: encodeQuarantine(document, o)}

	var err error
	after := st.quarantines.commands[rec.Key].Time
	if keys := st.replicated().keys; keys == nil {
		rec.Time = max(timestampOf(st.now()), after+1)
	} else if rec, err = keys.DraftAfter(after, rec.Class, rec.Key, rec.Value); err != nil {
		return quarantineRecord{}, quarantineRefusal(o, signed != nil, err)
	}

	out, _, err := readQuarantine(rec)
	if err != nil {
		return out, api.Errorf(api.BadRequest, "%v", err)
	}
	return out, nil
}

// quarantineRefusal converts the error of a draft into an API error. For an unsigned order, it names the signed one.
func quarantineRefusal(o state.QuarantineOrder, signed bool, err error) error {
	needsSignature := errors.Is(err, errNotSigned) || errors.Is(err, gossip.ErrOutranked)
	if signed || !needsSignature {
		return Refusal(err)
	}
	value := "on"
	if o.Lift {
		value = "lift"
	} else if !o.Until.IsZero() {
		value = o.Until.Sub(o.Since).String()
	}
	return api.Errorf(api.Denied, "changes must be signed; nothing was changed; "+
		"run: bulkhead policy sign --key FILE --quarantine %s/%s=%s | bulkhead quarantine -f - --yes", o.Kind, o.QuarantineTarget, value)
}

// FollowQuarantines applies the quarantines that other nodes have set or lifted.
func (st *State) FollowQuarantines() {
	q := &st.quarantines
	q.mu.Lock()
	defer q.mu.Unlock()
	sets, lifts := map[string][]quarantineRecord{}, map[string][]quarantineRecord{} // by author
	if keys := st.replicated().keys; keys != nil {
		for _, rec := range keys.List(ClassQuarantine) {
			if own := q.commands[rec.Key]; own.Time == rec.Time && own.Node == rec.Node {
				continue
			}
			switch read, _, err := readQuarantine(rec); {
			case err != nil: // gossip has checked it
			case read.order.Lift:
				lifts[read.order.Who] = append(lifts[read.order.Who], read)
			default:
				sets[read.order.Who] = append(sets[read.order.Who], read)
			}
		}
	}

	// The lifts come last, so that a target that has another order by now is not released in between.
	for _, records := range slices.AppendSeq(slices.Collect(maps.Values(sets)), maps.Values(lifts)) {
		st.adoptQuarantinesLocked(records)
	}
	st.refreshQuarantinesLocked(store.DaemonAuthor)
}

// restoreQuarantines loads the stored records, and publishes those that the cluster lacks.
func (st *State) restoreQuarantines() {
	var stored []gossip.Record
	errs := []error{store.ReadValue(st.store, store.Quarantines, &stored)}

	q, keys := &st.quarantines, st.replicated().keys
	q.mu.Lock()
	for _, rec := range stored {
		read, _, err := readQuarantine(rec)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		q.commands[rec.Key] = read
		if known, _ := st.replicated().get(rec.ID()); keys != nil && known.Time < rec.Time {
			_ = keys.Put(rec) // if signatures are required by now, it still applies on this node
		}
	}
	q.mu.Unlock()

	err := errors.Join(errs...)
	st.health.WarnIf("stored quarantines", err != nil, "stored quarantines cannot be read, and do not apply: %v", err)
	st.FollowQuarantines()
}

// FlushQuarantines returns when the quarantines that apply are stored, or that has failed, which the status reports.
func (st *State) FlushQuarantines() { _ = st.storeQuarantines() }

// storeQuarantines writes the records if they have changed.
func (st *State) storeQuarantines() error {
	q := &st.quarantines
	q.storing.Lock()
	defer q.storing.Unlock()

	q.mu.Lock()
	records, unstored := []gossip.Record{}, q.unstored
	for _, rec := range q.commands {
		records = append(records, rec.Record)
	}
	q.unstored = false
	q.mu.Unlock()
	if !unstored {
		return nil
	}

	err := store.PutValue(st.store, store.Quarantines, records)
	st.health.WarnIf("quarantines", err != nil, "%s", quarantinesNotStored(err))
	if err != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.unstored = true
	}
	return err
}

func quarantinesNotStored(err error) string {
	return fmt.Sprintf("a change of quarantines is active, but not stored yet and lost if this daemon restarts: %v", err)
}
