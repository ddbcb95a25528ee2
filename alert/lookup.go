package alert

import (
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Lookup is a DNS query that policy denies.
type Lookup struct {
	Time     time.Time
	Workload *identity.Workload
	Name     string // empty if the filter could not read the query
	Domain   string // set if the name is one of many under this domain, which share an alert
	Policy   string // a policy that restricts the workload's lookups
	Rule     string // the Deny rule that would block every call to the name, if any
	Stopped  bool
	Searched []string // the name under each search domain, if that was stopped too

	Quarantined bool // a quarantine stopped it
}

// Alert describes the lookup. Server.Name is set only if the alert is about one name that can be allowed.
func (l Lookup) Alert(node string) Alert {
	a := Alert{
		Kind:     DeniedLookup,
		Severity: Low,
		Verdict:  policy.Alert,
		Client:   workloadParty(l.Workload),
		Server:   Party{Service: "dns"},
		Breaks:   "policy " + l.Policy,
		Violated: l.Policy,
		Time:     l.Time,
		First:    l.Time,
		Last:     l.Time,
		Count:    1,
		Node:     node,
	}
	outcome := "let through"
	if l.Stopped {
		a.Severity, a.Verdict, outcome = Medium, policy.Deny, "blocked"
	}
	client := a.Client.service()
	a.Advice = "find out what runs in " + a.Client.name()

	switch {
	case l.Quarantined:
		a.foldKey = "quarantine" // whatever the name is, because none can be allowed
		a.Reason = fmt.Sprintf("%s is in quarantine, and looks up names such as %s: %s", client, l.Name, outcome)
		a.Advice = quarantineAdvice()
		a.Suggest(command.Quarantines(), advice.Inspect)
	case l.Domain != "":
		if l.Stopped {
			a.Severity = High
		}
		a.foldKey = l.Domain + " " + outcome
		a.Reason = fmt.Sprintf("%s looks up many names under %s that policy denies, such as %s: %s",
			client, l.Domain, l.Name, outcome)
		a.Advice += "; if this is expected, add *." + l.Domain + " to spec.lookups.names of " + a.policyName(l.Policy)
	case l.Name == "":
		a.Reason = fmt.Sprintf("%s sends DNS queries that are malformed or too long for the filter: %s", client, outcome)
	default:
		a.Server.Name = l.Name
		a.Reason = fmt.Sprintf("%s looks up %s, which policy denies: %s", client, l.Name, outcome)
		if l.Rule != "" {
			explain := a.Suggest(command.Explain(a.lookup().Shown(a.show)), advice.Inspect)
			a.Advice = fmt.Sprintf("if this is expected, first edit the rule %s, which denies calls to it; details: %s", a.policyName(l.Rule), explain)
			break
		}
		a.adviseLookup()
		if len(l.Searched) > 0 {
			a.Advice = "if it is short for " + strings.Join(l.Searched, " or ") + ", allow that name; otherwise, " + a.Advice
		}
	}
	return a
}

// adviseLookup suggests allowing only the lookup, because nothing shows the port of the call that would follow.
func (a *Alert) adviseLookup() {
	lookup := a.lookup()
	allow := command.Allow(lookup.Shown(a.show)).String()
	call := advice.Call{Client: lookup.Client, Server: lookup.Server, Protocol: lookup.Protocol}
	a.addAdvice(advice.Advice{Command: allow, Purpose: advice.Allow, Calls: []advice.Call{call}})
	a.Advice = "a call that follows the lookup raises its own alert if policy denies it; if this is expected: " + allow
}

// lookup returns the lookup in an alert of kind [DeniedLookup].
func (a *Alert) lookup() command.Call { return command.Lookup(a.Client.Service, a.Server.Name) }

// LookupCall returns the call that most likely follows the lookup in an alert of kind [DeniedLookup]: HTTPS for a host,
// and nothing but the lookup for a service record or a reverse name.
func (a *Alert) LookupCall() command.Call {
	call := a.lookup()
	if isHost := !strings.Contains("."+call.Server, "._") && !strings.HasSuffix(call.Server, ".arpa"); isHost {
		call.Protocol, call.Port = "TCP", 443
	}
	return call
}

// lookupSubject returns the name that an alert about a lookup can allow, or "".
func (a *Alert) lookupSubject() string {
	if a.Kind != DeniedLookup {
		return ""
	}
	return a.Server.Name
}
