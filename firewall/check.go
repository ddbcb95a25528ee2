package firewall

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Drift says that what is active is not what was applied: somebody else changed it.
type Drift struct {
	Where string    // path of the workload's namespace
	What  []string  // each difference, as the change that repairs it
	Since time.Time // when the rules were last known to be intact
}

func (d *Drift) Error() string {
	list := d.What
	more := ""
	if len(list) > 5 {
		more = fmt.Sprintf(", and %d more", len(list)-5)
		list = list[:5]
	}
	return fmt.Sprintf("network namespace %s: the rules are not as they were written; to repair: %s%s; apply them again",
		d.Where, strings.Join(list, ", "), more)
}

// Check compares what is active with what was last applied, or with nothing before the first
// Apply: owner and flags of the tables, chains and their rules, sets and their elements. A difference
// is a [*Drift]; the next Apply repairs it.
func (ns *Namespace) Check() error { return ns.check(0) }

// sweepTrust is how long tables that were found right are taken to be so, if nobody wrote since.
const sweepTrust = 30 * time.Minute

// Sweep is Check for who comes by now and then. Where nobody else wrote to nftables since the tables
// there were last read and found right, they are not read again for a while: the kernel numbers its
// transactions, and what it answered to ours is believed. It cannot find that a chain lost its interface, which rtnetlink tells.
func (ns *Namespace) Sweep() error { return ns.check(sweepTrust) }

// verified is when the tables of a place were found as they should be.
type verified struct {
	applied *Ruleset
	others  uint32 // see [socket.others]
	at      time.Time
}

// verifying is what will be verified if what is read next is as it should be.
func (ns *Namespace) verifying(applied *Ruleset) (now [2]verified, err error) {
	for _, p := range []Place{InWorkload, AtNode} {
		others := ns.socket(p).ForeignChanges
		if p == AtNode && ns.guards != nil {
			others = ns.guards.others
		}
		n, err := others()
		if err != nil {
			return now, err
		}
		now[p] = verified{applied, n, time.Now()}
	}
	return now, nil
}

// stillVerified says that what was verified is so still, after a change that the kernel carried out.
func (ns *Namespace) stillVerified(before, now *Ruleset) {
	for p := range ns.verified {
		if s := &ns.verified[p]; s.applied != nil && (s.applied == before || before == nil) {
			s.applied = now
		}
	}
}

func (ns *Namespace) check(trust time.Duration) error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil {
		return err
	}
	if ns.applied == nil {
		return nil
	}
	what, began := ns.freeAgain(), time.Now()
	now, err := ns.verifying(ns.applied)
	if err != nil {
		return fmt.Errorf("check rules: %w", err)
	}
	applied := ns.placed(ns.applied)
	if now[InWorkload].others != ns.verified[InWorkload].others {
		ns.standby.invalidate()
	}
	ns.syncStandby()
	have, lost, err := ns.readDoubted(applied, &now, trust)
	if err != nil {
		return fmt.Errorf("check rules: %w", err)
	}
	if what = append(what, lost...); have == nil {
		if len(what) == 0 {
			ns.intactAt = began
			return nil
		}
		have = applied
	}
	for _, c := range Diff(have, applied) {
		if !slices.Contains([]Op{FlushSet, FlushChain}, c.Op) || c.Op == FlushChain && len(c.Chain.Rules) == 0 {
			what = append(what, c.String())
		}
	}
	if len(what) == 0 {
		ns.verified, ns.intactAt = now, began
		return nil
	}
	ns.dirty = true
	return &Drift{Where: ns.path, What: what, Since: ns.intactAt}
}

// freeAgain names our tables that stand under another name because somebody had taken theirs, and need not any more.
func (ns *Namespace) freeAgain() (what []string) {
	for name := range ns.fallback {
		for _, t := range ns.applied.Tables {
			if port, err := ownerOf(ns.in, t); t.Name == name && t.Place == InWorkload && err == nil && (port == 0 || port == ns.in.Port) {
				what = append(what, fmt.Sprintf("table %s %s is free again: use it", t.Family, t.Name))
			}
		}
	}
	return what
}

// readDoubted reads the tables that were not found right lately, or that somebody may have written to since; the
// others are taken to be as they were applied. have is nil where that are all. lost names tables that somebody else owns.
func (ns *Namespace) readDoubted(applied *Ruleset, now *[2]verified, trust time.Duration) (have *Ruleset, lost []string, err error) {
	have, trusted := &Ruleset{}, true
	for _, t := range applied.Tables {
		before := ns.verified[t.Place]
		if !ns.dirty && before.applied == ns.applied && before.others == now[t.Place].others && time.Since(before.at) < trust {
			have.Tables = append(have.Tables, t)
			now[t.Place].at = before.at
			continue
		}
		trusted = false
		s := ns.socket(t.Place)
		st, err := s.ReadTable(t)
		if err != nil {
			return nil, nil, err
		}
		if st == nil {
			continue
		}
		if ns.features.flags(t.Place)&nft.TableOwner != 0 && st.Owner != s.Port {
			lost = append(lost, fmt.Sprintf("table %s %s: take ownership back", t.Family, t.Name))
		}
		have.Tables = append(have.Tables, st.Checked(ns.features.flags(t.Place)))
	}
	if trusted {
		return nil, lost, nil
	}
	return have, lost, nil
}
