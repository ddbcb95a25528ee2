// Package netsetup learns which changes the pods of a service make to their own network, such as the NAT rules of a
// service mesh, so that only deviations raise a tamper alert. It also keeps whether a user has accepted that a service
// runs programs that were not in its image.
package netsetup

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

const (
	// startPhase is how long after its ADD a pod counts as starting. Images are pulled in this time.
	startPhase = 10 * time.Minute
	// maxSetupChanges limits the learned changes of one service. Further ones raise alerts.
	maxSetupChanges = 64
	// maxSetupServices limits the services. The least recently used one is evicted.
	maxSetupServices = 4096
	// commonServices is how many services must make a change before it counts as the work of a mesh or a network plugin.
	// A change that only one service makes, such as a VPN, says nothing about other services.
	commonServices = 2
)

// Pod is the workload that made a change.
type Pod struct {
	ID       string
	Service  identity.Service
	Started  time.Time // when it was added or adopted
	Learning bool      // its service is in learn mode

	UnderSwitch bool // only the emergency switch puts it in mode learn, so its start is neither reported nor learned
}

// Profile is the learned network setup of a service.
type Profile struct {
	Changes []string `json:"changes,omitempty"` // sorted signatures
	Local   bool     `json:"local,omitempty"`   // this node has seen or accepted one of them, and shares them

	// A service that is new, or whose pods were all adopted while running, has never shown what it does at start. Its
	// first pod that starts is learned from outside of mode learn too.
	Adopted    bool   `json:"adopted,omitempty"`
	FirstStart string `json:"firstStart,omitempty"` // ID of that pod

	Used time.Time `json:"used"`
}

// Hooks are the calls into components that import this package.
type Hooks struct {
	IsNew func(identity.Service) bool // the cluster has only recently seen the service for the first time
	// TeachesItself reports whether a new service must learn its setup from its first pod, because it has no other chance.
	TeachesItself func(identity.Service) bool
}

// Baseline has the profiles of all services. It is safe for concurrent use.
type Baseline struct {
	now    func() time.Time
	store  *store.Store
	health *health.Status
	dirty  routine.Flusher
	hooks  Hooks

	mu       sync.Mutex
	profiles map[string]*Profile // by service
	unstored map[string]bool     // services whose profile was used or evicted since the last write
	version  uint64              // counts changes of what Shared returns
}

// New returns an empty baseline.
func New(e env.Env) *Baseline {
	return &Baseline{
		now:      e.Now,
		store:    e.Store,
		health:   e.Health,
		dirty:    routine.NewFlusher(),
		profiles: map[string]*Profile{},
		unstored: map[string]bool{},
	}
}

// Connect sets the hooks. Without them no service counts as new.
func (b *Baseline) Connect(hooks Hooks) { b.hooks = hooks }

// PodAdded records a new local workload; running is set if its start was not observed by this daemon.
func (b *Baseline) PodAdded(id string, service identity.Service, running bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.profileLocked(service.String())
	switch {
	case p.FirstStart != "" || (running && p.Adopted):
		return // the profile does not change
	case running:
		p.Adopted = true
	default:
		p.FirstStart = id
	}
	b.dirty.Mark()
}

// Result is the classification of a change.
type Result uint8

const (
	Deviation Result = iota // the service is not known to do this
	Learned                 // a running pod did it for the first time in learn mode
	Usual                   // the service is known to do this, or a pod that is learned from did it at start
)

// Check classifies a change and learns it if possible. For a deviation it also returns the signatures to pass to Accept.
func (b *Baseline) Check(pod Pod, e firewall.Event) (Result, []string) {
	all := signatures(e)
	if len(all) == 0 {
		return Deviation, nil
	}
	isNew := b.hooks.IsNew != nil && b.hooks.IsNew(pod.Service)
	teaches := isNew && b.hooks.TeachesItself(pod.Service)
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.profileLocked(pod.Service.String())
	starting := e.Time.Sub(pod.Started) < startPhase
	unknown := p.unknown(all, starting)
	learning := pod.Learning
	isFirstStart := starting && p.FirstStart == pod.ID
	if isFirstStart && !learning {
		learning = p.Adopted || teaches || (isNew && b.madeBySeveralLocked(unknown))
	}
	if len(unknown) > 0 && !learning {
		if starting && pod.UnderSwitch {
			return Usual, nil
		}
		return Deviation, unknown
	}
	fit := b.addLocked(p, unknown, true)
	if !fit {
		return Deviation, unknown
	}
	if len(unknown) > 0 && !starting {
		return Learned, nil
	}
	return Usual, nil
}

// unknown returns the signatures that a profile lacks. For a starting pod, a signature counts as known with or without
// the suffix atStart, and the returned signatures have that suffix.
func (p *Profile) unknown(signatures []string, starting bool) (out []string) {
	for _, s := range signatures {
		if starting && !slices.Contains(p.Changes, s) {
			s += atStart
		}
		if !slices.Contains(p.Changes, s) {
			out = append(out, s)
		}
	}
	return out
}

// madeBySeveralLocked reports whether several services are known to make all of the changes.
func (b *Baseline) madeBySeveralLocked(changes []string) bool {
	n := 0
	for _, p := range b.profiles {
		lacks := func(s string) bool { return !slices.Contains(p.Changes, s) }
		if !slices.ContainsFunc(changes, lacks) {
			n++
		}
	}
	return n >= commonServices
}

// Accept adds changes that an operator has allowed.
func (b *Baseline) Accept(service string, changes []string) { b.add(service, changes, true) }

// Merge adds changes that another node has learned.
func (b *Baseline) Merge(service string, changes []string) { b.add(service, changes, false) }

func (b *Baseline) add(service string, changes []string, local bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addLocked(b.profileLocked(service), changes, local)
}

// addLocked adds changes to a profile and reports whether all of them fit.
func (b *Baseline) addLocked(p *Profile, changes []string, local bool) (fit bool) {
	changed := local && !p.Local
	fit = true
	p.Local = p.Local || local
	for _, s := range changes {
		switch at, known := slices.BinarySearch(p.Changes, s); {
		case known: // nothing to add
		case len(p.Changes) >= maxSetupChanges && !isProgramsEntry(s) || len(s) > maxSignature:
			fit = false
		default:
			p.Changes = WithoutSuperseded(slices.Insert(p.Changes, at, s))
			changed = changed || slices.Contains(p.Changes, s)
		}
	}
	if changed {
		b.version++
		b.dirty.Mark()
	}
	return fit
}

// profileLocked returns the profile of a service and marks it as used. It creates a missing one, which may evict another.
func (b *Baseline) profileLocked(service string) *Profile {
	p := b.profiles[service]
	if p == nil {
		if len(b.profiles) >= maxSetupServices {
			evicted := slices.MinFunc(slices.Collect(maps.Keys(b.profiles)), b.compareForEviction)
			delete(b.profiles, evicted)
			b.unstored[evicted] = true
			b.version++
		}
		p = &Profile{}
		b.profiles[service] = p
	}
	p.Used = b.now()
	b.unstored[service] = true
	return p
}

// compareForEviction orders services without learned changes first, and then by last use.
func (b *Baseline) compareForEviction(x, y string) int {
	p := b.profiles[x]
	q := b.profiles[y]
	switch {
	case len(p.Changes) == 0 && len(q.Changes) > 0:
		return -1
	case len(p.Changes) > 0 && len(q.Changes) == 0:
		return 1
	}
	return p.Used.Compare(q.Used)
}

// Shared returns the changes to share with other nodes, by service, and their version. It returns nil if that is
// still the given version.
func (b *Baseline) Shared(since uint64) (map[string][]string, uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.version == since {
		return nil, since
	}
	out := map[string][]string{}
	for service, p := range b.profiles {
		if p.Local {
			out[service] = slices.Clone(p.Changes)
		}
	}
	return out, b.version
}
