package alert

import (
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Misconduct is a rejected action of a cluster member, or of another holder of the cluster key.
type Misconduct struct {
	Time  time.Time
	Other string // the claimed sender; empty if unknown
	What  string // a description without a final period
	Count uint64 // occurrences since the last report; 0 counts as 1
	// Mistaken is set if the cause may be a misconfiguration instead of an attack.
	Mistaken bool
}

// Alert returns the alert for the action.
func (m Misconduct) Alert(node string) Alert {
	a := Alert{
		Kind:     Cluster,
		Severity: Critical,
		Time:     m.Time,
		First:    m.Time,
		Last:     m.Time,
		Count:    max(m.Count, 1),
		Node:     node,
		Client:   Party{Service: "node"},
		Verdict:  policy.Deny,
	}
	from := "an unknown cluster member"
	if m.Other != "" {
		from = fmt.Sprintf("node %q", m.Other)
	}
	a.Reason = fmt.Sprintf("from %s: %s; refused, nothing was changed", from, m.What)
	if m.Mistaken {
		a.Severity = High
		a.Advice = "compare the configuration of the named nodes; if it is correct, treat the claiming node as compromised"
		return a
	}
	a.Advice = "treat that node as compromised: investigate it, " +
		"rotate the cluster key without it (" + a.Suggest(command.KeysHelp(), advice.Inspect) + "), " +
		"and then remove it (" + a.Suggest(command.ForgetNodeHelp(), advice.Inspect) + ")"
	return a
}
