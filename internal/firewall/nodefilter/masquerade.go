package nodefilter

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MasqueradeTable is the name of the table for masqueraded clients. No interface has so long a name, so it cannot
// collide with a guard. While another table has this name, a new one gets a numeric suffix.
const MasqueradeTable = nftnames.GuardPrefix + "masqueraded-clients"

// masquerade filters connections whose source address the node replaces with its own, such as those to a node port. The
// workload's own rules see only the node, which is always allowed, but connection tracking still has the real client.
//
// The table is never replaced in place, because the elements of interval sets become visible later than the rules of
// the same transaction. Instead, a new table is filled and activated alongside the former ones, and the addresses are
// then removed from those.
type masquerade struct {
	layout   *masqueradeLayout // layout of the active table, including pending changes; nil if there is none
	pending  *pendingPlans     // may be nil
	refused  error             // why there is no active table although one is needed
	former   []formerTable
	counters counters
}

// pendingPlans are the updates that the next commit applies, in order.
type pendingPlans struct {
	plans []*masqueradePlan
	err   error
}

// start activates a new table. All existing tables, including one left in an unknown state by an error, become former
// tables.
func (m *masquerade) start(k kernel, workloads map[string]*workload) (err error) {
	defer func() { m.refused = err }()
	m.flush(k)
	m.layout = nil
	m.counters = nil
	if m.former, err = takeFormerTables(k, MasqueradeTable); err != nil {
		return fmt.Errorf("filter masqueraded clients: %w", err)
	}
	l := newMasqueradeLayout(masqueradeTable(freeName(MasqueradeTable, m.former)))
	for id, w := range workloads {
		if len(w.addrs) > 0 {
			l.put(id, masqueraded(w.spec))
		}
	}
	if err := k.commit(append(diff(nil, l.table), l.contents()...)...); err != nil {
		return fmt.Errorf("filter masqueraded clients: %w", err)
	}
	if err := k.commit(l.hooks()...); err != nil {
		return errors.Join(fmt.Errorf("filter masqueraded clients: %w", err), k.commit(diff(l.table, nil)...))
	}
	m.layout = l
	return nil
}

// put plans the update of a workload that now owns addrs.
func (m *masquerade) put(w *workload, addrs []netip.Addr) {
	have := w.spec
	want := ruleset.Spec{}
	if len(addrs) > 0 {
		want = ruleset.Spec{
			Mode:       w.ingress.Spec.Mode,
			Sides:      policy.Sides{Ingress: w.ingress.Spec.Sides.Ingress},
			Interfaces: []ruleset.Interface{{Addrs: addrs}},
		}
		for _, e := range w.ingress.Self {
			want.Sides.Ingress.Denied = ruleset.WithEntry(want.Sides.Ingress.Denied, e)
		}
	}
	w.addrs = addrs
	w.spec = want
	if m.layout == nil || have.Equal(want) { // without a table, start writes the spec later
		return
	}
	for _, spec := range ruleset.Transition(have, want) {
		m.plan(w.id, spec)
	}
	m.plan(w.id, want)
}

// plan adds one step of a workload's update to the pending plans.
func (m *masquerade) plan(id string, spec ruleset.Spec) {
	if plan := m.layout.put(id, masqueraded(spec)); !plan.isEmpty() {
		m.pending = cmp.Or(m.pending, &pendingPlans{})
		m.pending.plans = append(m.pending.plans, plan)
	}
}

// flush commits the pending plans and records the result in them. After an error, only start updates the table.
func (m *masquerade) flush(k kernel) {
	p := m.pending
	if p == nil {
		return
	}
	m.pending = nil
	for _, changes := range transactionsOf(p.plans) {
		if err := k.commit(changes...); err != nil {
			m.layout = nil
			p.err = fmt.Errorf("filter masqueraded clients: %w", err)
			m.refused = p.err
			return
		}
	}
}

// release commits the pending plans, and then removes the matching addresses from the former tables.
func (m *masquerade) release(k kernel, match func(netip.Addr) bool) (err error) {
	m.flush(k)
	if m.layout == nil { // the former tables stay in effect while there is no active one
		return nil
	}
	if m.former, err = releaseFormer(k, m.former, match); err != nil {
		return fmt.Errorf("remove former rules for masqueraded clients: %w", err)
	}
	return nil
}

func (m *masquerade) read(k kernel, f func(hit)) error {
	if m.layout == nil {
		return nil
	}
	if err := m.counters.read(k, m.layout.table, f); err != nil {
		return fmt.Errorf("read masqueraded clients: %w", err)
	}
	return nil
}

// hides reports whether a connection that a workload received from the node was masqueraded.
func (m *masquerade) hides(k kernel, r flow.Record) bool {
	if m.layout == nil {
		return false
	}
	if r.ClientPort == 0 || r.Protocol.IsICMP() { // only the server's port is known
		for e := range m.counters {
			c := decodeFlow(e.Key)
			samePort := c.Server == r.Server && c.Protocol == r.Protocol && c.Port == r.Port
			if samePort && strings.HasPrefix(e.set, passedSet) {
				return true
			}
		}
		return false
	}
	var p ruleset.KeyBuilder
	p.Addr(r.Server)
	p.Proto(uint8(r.Protocol))
	p.Port(r.Port)
	p.Port(r.ClientPort)
	found, _ := k.HasElement(m.layout.table, portsSet+ruleset.Family{V6: r.Server.Is6()}.Digit(), nft.Element{Key: string(p.Buf)})
	return found
}
