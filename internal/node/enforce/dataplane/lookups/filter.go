package lookups

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Filter adopts new rules and returns their filter. If they cannot be applied, it warns and restricts nothing.
// interfaces returns those of the spec.
func (w *Watcher) Filter(me *identity.Workload, rules state.Lookups, interfaces func() []firewall.Interface) firewall.QueryFilter {
	w.SetRules(me, rules)
	filter, err := w.filterFor(rules, interfaces)
	w.scope.WarnIf("lookups", err != nil, "the DNS lookups of %s are not restricted: %v", w.scope, err)

	// A list that outgrows the filter ends a protection, so a warning is not enough.
	lifted := rules.Mode == policy.Enforce && rules.Active.OverLimit()
	if lifted && !w.lifted {
		w.scope.AlertLimit(alert.Party{Service: "node"}, alert.High, policy.Allow,
			fmt.Sprintf("the DNS lookups of %s are not restricted: %v", w.scope, err),
			"replace several names in "+rules.Active.Policies[0].String()+" by one such as *.example.com")
	}
	w.lifted = lifted

	w.mu.Lock()
	defer w.mu.Unlock()
	w.problem = err
	return filter
}

// filteredList returns the list that the filter applies: the active one, or else that of the shadows.
func filteredList(rules state.Lookups) policy.LookupRules {
	if rules.Active.Restricted() || rules.Active.Problem != "" {
		return rules.Active
	}
	return rules.Tried
}

func (w *Watcher) filterFor(rules state.Lookups, interfaces func() []firewall.Interface) (firewall.QueryFilter, error) {
	list := filteredList(rules)
	if list.Problem != "" {
		return firewall.QueryFilter{}, errors.New(list.Problem)
	}
	if !list.Restricted() || rules.Mode == policy.Learn {
		return firewall.QueryFilter{}, nil
	}
	if err := w.checkSite(interfaces()); err != nil { // the workload's identity may not have this fact yet
		return firewall.QueryFilter{}, err
	}

	filter, err := firewall.NewQueryFilter(list.Patterns(), w.site.docker)
	if err != nil {
		return filter, err
	}
	filter.LogOnly = !rules.Enforced()
	filter.Aliases = w.aliasMatcher()
	return filter, nil
}

// site has what decides whether a workload can have a filter, and the result.
type site struct {
	checked    bool
	interfaces []firewall.Interface
	docker     bool
	obstacle   error
}

// checkSite returns why the workload cannot have a filter, and has that fact published if it is new.
func (w *Watcher) checkSite(interfaces []firewall.Interface) error {
	record := w.scope.Record()
	docker := record.Engine != ""
	if s := w.site; s.checked && s.docker == docker && slices.EqualFunc(s.interfaces, interfaces, firewall.Interface.Equal) {
		return s.obstacle
	}
	err := firewall.CheckQueryFilter(record.NetNS, interfaces, docker)
	conclusive := err == nil || errors.Is(err, errors.ErrUnsupported)
	w.site = site{checked: conclusive, interfaces: interfaces, docker: docker, obstacle: err}
	if !conclusive {
		return err
	}

	reason := ""
	if err != nil {
		reason = err.Error()
	}
	w.mu.Lock()
	changed := reason != w.open
	w.open = reason
	w.mu.Unlock()
	if changed {
		w.owner.PublishOpenLookups()
	}
	return err
}

// Open returns the value of [identity.Workload.OpenLookups].
func (w *Watcher) Open() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.open
}

// Problem returns why the workload's lookups are not restricted although policy says so, or nil.
func (w *Watcher) Problem() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.problem, w.unwritten)
}

// Written records whether the node's filter could be written. After an error, each poll schedules another attempt.
func (w *Watcher) Written(err error) {
	w.scope.WarnIf("lookup filter", err != nil, "the DNS lookups of %s may not match policy: %v", w.scope, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unwritten = err
}

// Refusal returns the error of the last attempt to write the node's filter, or nil.
func (w *Watcher) Refusal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.unwritten
}
