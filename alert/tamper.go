package alert

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Tampering is a change that another program made to a network namespace or to Bulkhead's rules.
type Tampering struct {
	Time     time.Time
	Workload *identity.Workload // the owner of the namespace or guard; nil for the node itself
	What     string             // the change, such as "table inet evil was added"
	Table    string             // the affected table, if any, such as "inet bulkhead"
	Process  string             // name of the responsible process, if the kernel reports it
	PID      int                // the ID of that process on the node; 0 if unknown
	Harmless bool               // Bulkhead's own rules are unchanged
	Others   []string           // the processes that may be responsible, if the kernel reports none
	Why      string             // why the change matters; may be empty
	Advice   string             // empty for the default advice
	Severity Severity           // default critical
	Changes  []string           // the changes that "bulkhead alerts allow" would accept as normal for the service
}

// Alert returns the alert for the change.
func (t Tampering) Alert(node string) Alert {
	a := Alert{
		Kind:     Tamper,
		Severity: Critical,
		Time:     t.Time,
		First:    t.Time,
		Last:     t.Time,
		Count:    1,
		Node:     node,
		Client:   Party{Service: "node"},
		Verdict:  policy.Allow,
	}
	where := "on " + node
	if w := t.Workload; w != nil {
		a.Client = workloadParty(w)
		where = "in " + a.Client.name()
	}
	a.Reason = where + ": " + t.What
	a.foldKey = t.What // omit the pod and the process, so that a script that runs many processes raises one alert
	switch {
	case t.Process != "" || t.PID != 0:
		a.Reason += fmt.Sprintf(", by %s (pid %d)", cmp.Or(t.Process, "an unknown process"), t.PID)
	case len(t.Others) > 0:
		a.Reason += "; processes in the namespace: " + strings.Join(t.Others, ", ")
	}
	if t.Why != "" {
		a.Reason += "; " + t.Why
	}
	if t.Harmless {
		a.Reason += "; Bulkhead's rules were not changed"
	} else {
		a.Reason += "; Bulkhead's rules are being restored"
	}
	a.why = t.Why
	if t.Table != "" {
		a.Breaks = "table " + t.Table
	}
	a.Advice = cmp.Or(t.Advice, "find out what runs "+where+" with CAP_NET_ADMIN, and drop that capability")
	if len(t.Changes) > 0 {
		a.Details = &Details{Changes: t.Changes}
		a.setRemedy(remedy{intro: a.Advice + "; if the service is meant to do this: ", allow: true})
	}
	a.Severity = cmp.Or(t.Severity, a.Severity)
	return a
}
