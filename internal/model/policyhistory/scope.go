package policyhistory

import (
	"errors"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/trial"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// LatestIn is like [Log.Target] for change 0, but skips the changes that only concern other namespaces or projects.
func (l Log) LatestIn(name string, current *state.State) (*Target, error) {
	t, err := l.target(0, l.scope(name, current).concerns)
	if errors.Is(err, ErrNothingToUndo) {
		err = api.Errorf(api.NotFound, "there is no change of %s left to undo; see: bulkhead policy history", name)
	}
	return t, err
}

// ListIn is like [Log.List], but skips the changes that only concern other namespaces or projects.
func (l Log) ListIn(name string, current *state.State, limit int) ([]api.Generation, error) {
	return l.list(limit, l.scope(name, current).concerns)
}

// scope is a namespace or a project.
type scope struct {
	log       Log
	name      string
	current   *state.State
	services  *directory.Directory
	workloads []*identity.Workload // running ones, or stand-ins
}

func (l Log) scope(name string, current *state.State) *scope {
	s := &scope{log: l, name: name, current: current, services: directory.OfView(current.View)}
	for _, e := range s.services.In(name) {
		s.workloads = append(s.workloads, s.services.Workloads(e.Service)...)
	}
	return s
}

// concerns reports whether a change may concern the scope. One that only records decisions does not show whose they are.
func (s *scope) concerns(g *Generation) bool {
	isOwnMode := func(c ModeChange) bool {
		if r, ok := c.response(); ok {
			return s.has(r.Service.String())
		}
		return c.Service == state.AllServices || s.has(c.Service)
	}
	return len(g.Modes)+len(g.Changes) == 0 || slices.ContainsFunc(g.Modes, isOwnMode) || slices.ContainsFunc(g.Changes, s.isOwnPolicy)
}

// has reports whether a service, which need not be known, belongs to the scope.
func (s *scope) has(name string) bool {
	service, err := identity.ParseService(name)
	return err == nil && (s.services.Contains(s.name, service) || s.services.ProjectFor(service) == s.name)
}

// isOwnPolicy reports whether some version of a changed policy applies to the scope, or none can be read.
func (s *scope) isOwnPolicy(c PolicyChange) bool {
	ref, err := state.ParsePolicyRef(c.Slot)
	if err != nil {
		return true
	}
	var versions []policy.Policy
	if p, exists := s.current.Policies.ByRef[ref]; exists {
		versions = append(versions, p.Policy)
	}
	for _, version := range []*PolicyState{c.Before, c.After} {
		if version == nil {
			continue
		}
		texts, _ := s.log.Texts([]Hash{version.Text}) // the current text is not among them
		if p, err := state.ParseStored(ref, "", texts[version.Text]); err == nil {
			versions = append(versions, p)
		}
	}
	return len(versions) == 0 || slices.ContainsFunc(versions, s.applies)
}

func (s *scope) applies(p policy.Policy) bool {
	if service := trial.ServiceOf(&p); service != "" { // it selects the servers everywhere
		return s.has(service)
	}
	labels := p.Spec.PodSelector.MatchLabels
	if directory.Project(labels) == s.name || s.has(p.Namespace+"/"+labels[identity.ServiceLabel]) {
		return true
	}

	p.Shadow = false
	set, err := policy.NewSet(p)
	return err != nil || slices.ContainsFunc(s.workloads, func(w *identity.Workload) bool { return len(set.Applying(w)) > 0 })
}
