package past

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// The values of State.Status.
const (
	Enforced = "enforced" // every workload had confirmed rules that isolate its ingress
	Unknown  = "unknown"
	Open     = "open" // at least one workload admitted any client
)

// byWeakness orders the statuses. A service has the weakest status of its workloads.
var byWeakness = []string{Enforced, Unknown, Open}

// State is the protection of a service.
type State struct {
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"` // why it is not enforced
}

// Period is a time in which a service had one state.
type Period struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	State
}

// noRecord is the state of a service that did not run.
var noRecord = State{Unknown, "there is no record of it"}

// stateOf classifies what a node confirmed for a workload.
func stateOf(p api.ProtectionPeriod) State {
	switch {
	case p.Status == api.ProtectionOpen, p.Status == api.ProtectionNone:
		return State{Open, p.Reason}
	case p.Status != api.ProtectionEnforced:
		return State{Unknown, p.Reason}
	case !p.Ingress:
		return State{Open, "no policy isolates its ingress"}
	case p.AnyClient:
		return State{Open, "a rule admits any client"}
	}
	return State{Status: Enforced}
}

func compareStates(a, b State) int {
	return cmp.Or(slices.Index(byWeakness, a.Status)-slices.Index(byWeakness, b.Status), cmp.Compare(a.Reason, b.Reason))
}

// timeline divides the time between since and until into consecutive periods. Each has the weakest state of the parts
// that cover it.
func timeline(parts []Period, since, until time.Time) (out []Period) {
	type boundary struct {
		at    time.Time
		state State
		step  int // 1 where a part begins, -1 where it ends
	}
	boundaries := []boundary{{at: until}}
	for _, p := range parts {
		if from, to := ordered.Later(p.From, since), ordered.Earlier(p.To, until); from.Before(to) {
			boundaries = append(boundaries, boundary{from, p.State, 1}, boundary{to, p.State, -1})
		}
	}
	slices.SortFunc(boundaries, func(a, b boundary) int { return a.at.Compare(b.at) })

	active := map[State]int{}
	for _, b := range boundaries {
		if b.at.After(since) {
			state := noRecord
			if len(active) > 0 {
				state = slices.MaxFunc(slices.Collect(maps.Keys(active)), compareStates)
			}
			out = extend(out, Period{since, b.at, state})
			since = b.at
		}
		active[b.state] += b.step
		if active[b.state] == 0 {
			delete(active, b.state)
		}
	}
	return out
}

// extend appends a period, or prolongs the last one if p continues it.
func extend(list []Period, p Period) []Period {
	if n := len(list) - 1; n >= 0 && list[n].State == p.State && within(p.From, list[n].From, list[n].To) {
		list[n].To = ordered.Later(list[n].To, p.To)
		return list
	}
	return append(list, p)
}
