package outage

import (
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
)

// maxContainers limits the IDs and names that are listed for one quarantine. Those of running workloads come first.
const maxContainers = 1024

// quarantines tells the plugin and the emergency switch which containers are in quarantine. The list of the previous
// daemon stays until this one has its whole state.
type quarantines struct {
	mu      sync.Mutex
	begun   bool
	ordered *state.Ordered    // of the latest state
	byID    state.Quarantines // likewise
	listed  downtime.Quarantines
	written bool // the files agree with listed
}

// followQuarantines lists the quarantines of a state before it becomes current.
func (m *Monitor) followQuarantines(next *desired.Snapshot) {
	q := &m.quarantines
	q.mu.Lock()
	defer q.mu.Unlock()
	changed := q.ordered != next.Ordered || !maps.Equal(q.byID, next.Quarantines)
	q.ordered, q.byID = next.Ordered, next.Quarantines
	if changed {
		m.writeQuarantinesLocked()
	}
}

// beginQuarantines takes over the list of the previous daemon.
func (m *Monitor) beginQuarantines() {
	q := &m.quarantines
	q.mu.Lock()
	defer q.mu.Unlock()
	q.begun, q.listed = true, m.files.Quarantines()
	m.writeQuarantinesLocked()
}

// renewQuarantines adds the workloads that have started since the last write, and repeats that if it failed.
func (m *Monitor) renewQuarantines() {
	m.quarantines.mu.Lock()
	defer m.quarantines.mu.Unlock()
	m.writeQuarantinesLocked()
}

func (m *Monitor) writeQuarantinesLocked() {
	q := &m.quarantines
	if !q.begun {
		return
	}
	var list downtime.Quarantines
	for _, o := range q.ordered.List() {
		list = append(list, m.describeQuarantine(o, q.listed))
	}
	if len(q.byID) > 0 {
		list = append(list, downtime.Quarantine{Containers: slices.Sorted(maps.Keys(q.byID))})
	}
	if q.written && reflect.DeepEqual(list, q.listed) {
		return
	}

	err := m.files.PutQuarantines(m.env.Config.StateDir, list)
	q.listed, q.written = list, err == nil
	m.env.Health.WarnIf("quarantines file", err != nil, "the emergency switch may end a quarantine while the daemon is down: %v", err)
}

// describeQuarantine returns the entry of an order. It keeps the containers of an earlier list, because a stopped one can
// be started again.
func (m *Monitor) describeQuarantine(o state.QuarantineOrder, earlier downtime.Quarantines) downtime.Quarantine {
	e := downtime.Quarantine{Namespace: o.Namespace, Name: o.Name, IsService: o.Kind == api.QuarantineOfService, Until: o.Until}
	add := func(names ...string) {
		for _, name := range names {
			if len(e.Containers) < maxContainers && !slices.Contains(e.Containers, name) {
				e.Containers = append(e.Containers, name)
			}
		}
	}

	view := m.env.Index.View()
	e.HostNamespace, e.LabelOrder = m.env.Config.Namespace, m.env.Config.LabelOrder
	if r := view.Remembered(identity.Service{Namespace: o.Namespace, Name: o.Name}); r != nil && e.IsService {
		e.Project, e.FromImage = naming.Project(r.Labels), naming.IsInherited(r.Labels, naming.ServiceNameLabel)
	}
	for _, w := range view.In(o.Namespace) {
		if view.IsHere(w) && o.Covers(w) {
			add(w.ID, w.Name)
		}
	}
	for _, old := range earlier {
		if old.Namespace == e.Namespace && old.Name == e.Name && old.IsService == e.IsService {
			add(old.Containers...)
		}
	}
	return e
}
