package observe

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	dnslookups "github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane/lookups"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// remember adds an event to the history, and returns its row.
func (ob *Observer) remember(e *Event) api.Flow {
	c := ob.recorded(e)
	return ob.hooks.History.Add(&c)
}

// recorded converts an event for the history.
func (ob *Observer) recorded(e *Event) record.Call {
	c := e.Case()
	row := flowRow(&c)
	side := e.Decision.Side(e.Record.Direction)
	switch {
	case e.unknownSender:
		row.Rule = unknownNote
	case e.ends != running:
		row.Rule = endedNote
	}
	if e.Kind == flow.Denied { // by the end that reports it
		row.OnDeny = desired.DenyAction(ob.cfg.OnDeny, side, e.Record.Direction, policy.Enforce)
	}
	return record.Call{Row: row, Record: e.Record, Workload: e.Workload, Connection: e.Connection(), State: e.State, Decision: side}
}

// OpenCalls names the ends of the open connections of a workload. It neither learns them nor raises alerts.
func (ob *Observer) OpenCalls(id string, open []flow.Record) (out []record.Call) {
	for _, r := range open {
		call := ob.identify(id, r)
		if call.ends != running {
			continue
		}

		// A connection whose direction is doubtful counts only if its edge is known.
		key := call.key()
		if len(call.Backends) > 0 {
			key.Server = flow.EndOf(identity.Peer{Kind: identity.Pod, Workload: call.Backends[0].Workload})
			key.Port = call.Backends[0].Port
		}
		if r.Event == flow.Usage && len(call.names) == 0 && !ob.Graph.Answered(key) {
			continue
		}

		state := ob.desired.Snapshot().At(call.view)
		evaluation := Evaluation{State: state, Decision: evaluate(state, &call)}
		out = append(out, ob.recorded(&Event{call, evaluation, Lesson{Kind: flow.NewConnection}}))
	}
	return out
}

// HandleLookup adds a denied DNS lookup to the history and the live flows. No connection follows it, so it is the only
// trace of the call.
func (ob *Observer) HandleLookup(l dnslookups.Denied) {
	w := l.Workload
	name := w.Namespace + "/" + w.Name
	by := strings.TrimPrefix(l.By.Namespace+"/"+l.By.Name, "/")
	row := api.Flow{
		Time:           l.Queried,
		Direction:      policy.Egress.String(),
		Workload:       name,
		Client:         w.Service.String(),
		ClientWorkload: name,
		Server:         "dns",
		Name:           l.Name,
		Protocol:       api.ProtocolLookup,
		Event:          api.ProtocolLookup,
		Verdict:        api.VerdictAlert,
		Mode:           l.Mode.String(),
		Rule:           by,
		Policies:       by,
		Count:          1,
	}
	if l.Stopped {
		row.Verdict = api.VerdictDeny
	}
	if len(w.Addrs) > 0 {
		row.ClientIP = w.Addrs[0].String()
	}
	ob.hooks.History.AddLookup(row, w)
	ob.flows.Add(row)
	ob.hooks.LookedUp(w, l.Name)
}
