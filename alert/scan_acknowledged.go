package alert

import (
	"cmp"
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// An acknowledgement ends a scan. The attempts that it has made only add to its count when they are repeated. Any other
// call of the client is classified as if there had been no scan, and another scan is a new episode with its own ID.

// attempts are the calls of a scan or sweep, with its latest alert.
type attempts struct {
	tried    map[uint64]struct{} // by attemptOf; up to maxTargets
	reported *Alert              // nil while there is too little evidence
	program  string              // the first one that was not in the image
}

// attemptOf returns a hash of the server, the port and the outcome of a call. Unlike [targetOf], it distinguishes outside
// hosts, and not the replicas of a service.
func attemptOf(c *Case) uint64 {
	k := keyOfCase(c)
	k.Client = flow.End{}
	var host netip.Addr
	if k.Server.Kind == identity.World && k.Server.Name == "" {
		host = c.Server.Addr
	}
	return maphash.Comparable(seed, struct {
		flow.Key
		host    netip.Addr
		outcome policy.Verdict
	}{k, host, c.Outcome()})
}

func (t *attempts) add(c *Case) {
	if t.tried == nil {
		t.tried = map[uint64]struct{}{}
	}
	if len(t.tried) < maxTargets {
		t.tried[attemptOf(c)] = struct{}{}
	}
	if t.program == "" && isForeign(c.Process) {
		t.program = c.Process.Command
	}
}

// report remembers a copy of the alert, and returns the alert.
func (t *attempts) report(a *Alert) *Alert {
	copied := a.clone()
	t.reported = &copied
	return a
}

// repeatedScanLocked returns the alert of the client's acknowledged scan if a case repeats one of its attempts, or nil.
// event is the alert about the case alone.
func (j *Judge) repeatedScanLocked(c *Case, event *Alert) *Alert {
	k := suspectKeyOf(c)
	j.endAcknowledgedLocked(k)
	scan := j.ended[k]
	if scan == nil || j.hasExpired(scan) {
		return nil
	}

	// The scan does not explain the end of a call that has worked, or a program that it did not use.
	_, tried := scan.tried[attemptOf(c)]
	wasCutOff := c.Outcome() == policy.Deny && !c.Worked.IsZero()
	isOtherProgram := isForeign(c.Process) && (scan.program == "" || c.Process.Command != scan.program)
	if !tried || wasCutOff || isOtherProgram {
		return nil
	}

	scan.reported.Count += event.Count
	scan.reported.Last = event.Last
	a := scan.reported.clone()
	return &a
}

func (j *Judge) hasExpired(scan *attempts) bool { return j.Now().Sub(scan.reported.Last) >= j.Window }

// endAcknowledgedLocked discards the evidence against a client if its scan or sweep has been acknowledged.
func (j *Judge) endAcknowledgedLocked(k suspectKey) {
	var parts []*attempts
	if s := j.sweeps[k.workload]; s != nil {
		parts = append(parts, &s.attempts)
	}
	if s := j.suspects[k]; s != nil {
		parts = append(parts, &s.attempts)
	}
	i := slices.IndexFunc(parts, func(t *attempts) bool {
		return t.reported != nil && j.isAcknowledged != nil && j.isAcknowledged(t.reported)
	})
	if i < 0 {
		return
	}

	scan := parts[i]
	for _, other := range parts {
		maps.Copy(scan.tried, other.tried)
		scan.program = cmp.Or(scan.program, other.program)
	}
	scan.reported.evidence = 0
	maps.DeleteFunc(j.ended, func(_ suspectKey, old *attempts) bool { return j.hasExpired(old) })
	if len(j.ended) < j.Clients {
		j.ended[k] = &attempts{scan.tried, scan.reported, scan.program}
	}

	j.removeSuspectLocked(k)
	delete(j.sweeps, k.workload)
	delete(j.remoteScans, scan.reported.source())
}

// isAcknowledgedScan reports whether the scan that an alert describes has been acknowledged on any node.
func (f *Folder) isAcknowledgedScan(a *Alert) bool {
	f.lock()
	defer f.mu.Unlock()
	_, acknowledged := f.scanEpisodeLocked(a, f.Now())
	return acknowledged
}

// scanEpisodeLocked is like episodeLocked for a scan, and also reports whether that episode is acknowledged. A later one
// is named after its predecessor, so that all nodes derive the same ID.
func (f *Folder) scanEpisodeLocked(a *Alert, now time.Time) (episode string, acknowledged bool) {
	keys := map[string]bool{}
	for o := range f.allLocked() {
		if o.Kind == PortScan && actor(o) == actor(a) {
			keys[keyOf(o)] = true
		}
	}
	var scans []Alert
	for key := range keys {
		if merged := f.mergedLocked([]string{key}, key); merged.Details != nil {
			scans = append(scans, merged)
		}
	}
	if len(scans) == 0 {
		return "", false
	}
	slices.SortFunc(scans, func(x, y Alert) int { return x.First.Compare(y.First) })

	// The candidates are the scan that had begun by then, and the later ones, which other nodes may have noticed first.
	for len(scans) > 1 && !scans[1].First.After(a.First) {
		scans = scans[1:]
	}
	for _, o := range scans {
		ended := o.acknowledged() && !o.Details.Muted.After(now)
		beganAfterEnd := ended && a.First.After(o.Details.Acked)
		if !beganAfterEnd {
			return o.Details.Episode, ended
		}
	}
	return "the scan after " + scans[len(scans)-1].ownID(), false
}
