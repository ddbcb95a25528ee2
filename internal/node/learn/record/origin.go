package record

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
)

// maxFound limits the services of an origin.
const maxFound = 1024

// origin is what is known about the time before the history of the node began. A node that joins a cluster must not
// make the past of all services unknown, whereas one that was upgraded may have run any of them.
type origin struct {
	Fresh bool              `json:"fresh,omitempty"` // no earlier daemon has managed the node
	Found map[string]string `json:"found,omitempty"` // by service: a workload that was already running

	Started map[string]time.Time `json:"started,omitempty"` // by service: when the first of those started; zero if unknown

	final bool // an earlier process began the history
}

// note adds a workload. found means that its start was not observed.
func (o *origin) note(w *identity.Workload, c dataplane.Confirmed, found bool) {
	switch {
	case o.final || !o.Fresh:
	case c.Inherited || len(o.Found) == maxFound:
		*o = origin{}
	case found:
		service, started := w.Service.String(), stamp(c.Started)
		if !w.Local { // only its Pod object is known
			started = stamp(w.Since)
		}
		if earlier, known := o.Started[service]; !known || started.Before(earlier) {
			o.Found[service], o.Started[service] = state.RulesKey(w), started
		}
	}
}

// unrecordedLocked returns the gaps before the history began, for rows of a kind. joined means that other nodes have
// recorded that time.
func (r *Recorder) unrecordedLocked(kind string, joined bool) (out []api.Gap) {
	g := api.Gap{Last: r.began, Reason: api.GapUnrecorded}
	if !r.origin.Fresh || kind != api.RecordProtection && !joined {
		return []api.Gap{g}
	}
	for service, workload := range r.origin.Found {
		g.Service, g.Workload, g.Time = service, workload, r.origin.Started[service]
		if g.Time.Before(g.Last) {
			out = append(out, g)
		}
	}
	return out
}
