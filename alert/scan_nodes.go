package alert

import (
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A scan may stay below the threshold on every single node. The evidence of several nodes can be added, because it
// consists of log-likelihood ratios and each target is counted by one node.

// remoteEvidence is another node's evidence that a client is scanning.
type remoteEvidence struct {
	evidence float64
	at       time.Time
}

// source returns a name for the client that is the same on all nodes.
func (a *Alert) source() string {
	if a.Client.Workload != "" {
		return a.Client.Workload
	}
	return a.Client.Addr.String()
}

// Hear records another node's evidence that clients are scanning, and returns an alert for each scan that the combined
// evidence reveals.
func (j *Judge) Hear(node string, evidence map[string]float64) (scans []*Alert) {
	if len(evidence) > maxWorkloads {
		return nil // a well-behaved node never sends this many
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.defaultsLocked()
	for source, amount := range evidence {
		if j.remoteScans[source] == nil {
			if len(j.remoteScans) >= j.Clients {
				clear(j.remoteScans)
			}
			j.remoteScans[source] = map[string]remoteEvidence{}
		}
		amount = min(max(amount, 0), j.Scan.scanThreshold())
		j.remoteScans[source][node] = remoteEvidence{evidence: amount, at: j.Now()}
		for _, s := range j.suspects {
			if s.scanning || s.latest.source() != source {
				continue
			}
			if scan := j.scanLocked(s); scan != nil {
				scans = append(scans, scan)
			}
		}
	}
	return scans
}

// elsewhereLocked returns the total evidence of other nodes against a client, and their names.
func (j *Judge) elsewhereLocked(source string) (sum float64, nodes []string) {
	for node, s := range j.remoteScans[source] {
		if s.evidence > 0 && j.Now().Sub(s.at) < j.Window {
			sum += s.evidence
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return sum, nodes
}

// seenElsewhere reports whether a connection went to another node, which counts it too.
func (c *Case) seenElsewhere() bool {
	leftClient := c.Record.Direction == policy.Egress && c.Record.Verdict != policy.Deny
	return leftClient && c.Server.Workload != nil && !c.Server.Workload.Local
}

// noteEvidence records the evidence that a's client is scanning, if it exceeds the stored value.
func (r *entry) noteEvidence(a *Alert) {
	stored, known := r.evidence[a.source()]
	noRoom := !known && len(r.evidence) >= maxWorkloads
	if a.evidence <= stored || noRoom {
		return
	}
	if r.evidence == nil {
		r.evidence = map[string]float64{}
	}
	r.evidence[a.source()] = a.evidence
	r.evidenceGrowth++
}
