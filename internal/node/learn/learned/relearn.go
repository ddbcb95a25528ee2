package learned

import (
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// relearnFor is how long after the removal of an edge the kernel may still treat its calls as logged, with a margin.
const relearnFor = 70 * time.Second

// forgottenEnds has the services whose edges were removed recently. The size of the graph limits their number.
type forgottenEnds struct {
	mu       sync.Mutex
	services map[identity.Service]bool
	until    time.Time
}

func (f *forgottenEnds) add(removed map[flow.Key]bool, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.services == nil || now.After(f.until) {
		f.services = map[identity.Service]bool{}
	}
	for k := range removed {
		for _, end := range []flow.End{k.Client, k.Server} {
			if end.Kind == identity.Pod {
				f.services[end.Service] = true
			}
		}
		f.until = now.Add(relearnFor)
	}
}

// IsRelearning reports whether Relearns can be true.
func (s *Store) IsRelearning() bool {
	s.forgotten.mu.Lock()
	defer s.forgotten.mu.Unlock()
	return s.o.Now().Before(s.forgotten.until)
}

// Relearns reports whether counted traffic without an edge should create one, because an edge of one of its ends was
// just forgotten.
func (s *Store) Relearns(k flow.Key) bool {
	f := &s.forgotten
	f.mu.Lock()
	defer f.mu.Unlock()
	return s.o.Now().Before(f.until) && (f.services[k.Client.Service] || f.services[k.Server.Service])
}
