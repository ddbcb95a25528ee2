package desired

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Restore loads the stored modes and policies; addExternal adds the cached policies of the Kubernetes API. Records that
// cannot be read are reported and open nothing.
func (st *State) Restore(addExternal func(map[store.PolicyRef]Policy) error) error {
	st.noteAlone()
	st.reportModes(st.restoreModes())
	st.restoreQuarantines()
	byRef := st.storedPolicies()
	if err := addExternal(byRef); err != nil {
		return fmt.Errorf("restore cached Kubernetes objects: %w", err)
	}
	if err := st.restorePolicyFolder(byRef); err != nil {
		return fmt.Errorf("policyDir: %w", err)
	}
	return nil
}

// restoreModes loads what it can, and returns the errors of the rest.
func (st *State) restoreModes() error {
	own, defaultMode, err := st.store.Modes()
	m := st.newModes()
	if st.cfg.Kubernetes != nil {
		err = errors.Join(err, st.restoreModeLabels(m))
	}
	if defaultMode != nil {
		m.Default = *defaultMode
		m.DefaultSet = true
	}
	for name, mode := range own {
		s, parseErr := identity.ParseService(name)
		err = errors.Join(err, parseErr)
		if parseErr == nil {
			m.Own[s] = mode
			st.restoredModes = append(st.restoredModes, s)
		}
	}
	err = errors.Join(err, st.restoreSwitch(m))
	m = m.Rewrite(nil) // finds the responses among the settings
	st.storedModes.Store(m)
	st.swapSnapshot(func(next *Snapshot) { next.Modes = m })
	return err
}

func (st *State) restoreModeLabels(m *Modes) error {
	var stored map[string]map[string]string
	err := store.ReadValue(st.store, store.ModeLabels, &stored)
	m.Labels = state.Labels{}
	for namespace, words := range stored {
		m.Labels[namespace] = map[string]policy.Mode{}
		for service, word := range words {
			mode, parseErr := store.ParseMode(word)
			m.Labels[namespace][service] = mode
			err = errors.Join(err, parseErr)
		}
	}
	return err
}

// storedPolicies returns the policies of the API. For a policy with unknown fields it returns a restrictive version,
// which applies to new workloads.
func (st *State) storedPolicies() map[store.PolicyRef]Policy {
	stored, err := st.store.Policies()
	if err != nil {
		st.noteUnreadable("policies", "", err)
	}
	byRef := map[store.PolicyRef]Policy{}
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		p := stored[key]
		ref, err := store.ParsePolicyRef(key)
		var restored policy.Policy
		if err == nil {
			restored, err = state.ParseStored(ref, p.File, p.Text)
		}
		if err != nil {
			st.noteUnreadable(key, p.Text, err)
			restored, _, _ = policy.ParseClosed(p.File, []byte(p.Text))
			restored.Source = p.File
			restored.Shadow = ref.Shadow
		}
		if restored.Name != "" && restored.Key() == ref.Key {
			byRef[ref] = Policy{Policy: restored, From: store.SourceAPI, Applied: p.Applied}
		}
	}
	return byRef
}

// RestorePending loads the pending change and reverts it if its deadline passed while no daemon was running.
func (st *State) RestorePending() {
	pending, err := st.store.Pending()
	if err != nil {
		st.health.Warn("pending", fmt.Sprintf("the pending change cannot be read: %v; "+
			"the active policies are unchanged, see bulkhead policy history", err))
		return
	}
	st.pending.Set(pending)
	st.pending.Expire(st.undo)
}

// restoreClock loads the newest generation and the time of the last expiry check.
func (st *State) restoreClock() error {
	n, at, err := st.store.LastGeneration()
	if err != nil {
		return err
	}
	checked, err := st.store.ExpiryCheck()
	if err != nil {
		return err
	}
	st.swapSnapshot(func(next *Snapshot) { next.Generation = n })
	st.holdTime(n, at)
	if checked.Before(at) {
		checked = at
	}
	if checked.IsZero() {
		checked = st.now()
	}
	st.expiryChecked.Store(checked.UnixNano())
	return nil
}

// restorePolicyFolder publishes the given policies together with the stored files of policyDir.
func (st *State) restorePolicyFolder(byRef map[store.PolicyRef]Policy) error {
	if err := st.restoreClock(); err != nil {
		return err
	}
	texts, err := st.store.Files(store.FolderPolicies)
	if err != nil {
		return err
	}
	before := st.restoreFiles(texts)
	merged, err := withFiles(byRef, before, before, st.now())
	if err != nil {
		return err
	}
	policies, err := state.NewPolicies(merged, st.ExpiryNow())
	if err == nil {
		policies, err = policies.WithStandIns(st.current.Load().Unreadable)
	}
	if err != nil {
		return err
	}
	st.swapSnapshot(func(next *Snapshot) { next.Policies = policies })
	st.releaseUnneededTime(policies)
	st.policyFiles = before
	return nil
}

// LoadPolicyDir reads policyDir after Restore. Changes made while no daemon was running become a generation.
// Only changed files need a signature, so that a restart removes no active policy.
func (st *State) LoadPolicyDir() (err error) {
	before := st.policyFiles
	next, changed := lastgood.Load(st.health, st.policyFolder, store.FolderPolicies, before, st.Signing.parseFile)
	st.policyFiles = next
	p := st.newPlan(CauseFiles)
	if p.Wanted, err = withFiles(p.Wanted, next, before, st.now()); err != nil {
		return err
	}
	if err := p.finish(); err != nil {
		return err
	}
	if !changed && p.Change.Generation == nil {
		return nil
	}
	p.Change.Files = st.fileTexts(next)
	st.numberGeneration(context.Background(), p)
	// A full disk must not keep the daemon from starting: the files themselves are there.
	if err := st.store.Commit(p.Change); err != nil {
		st.log.Error("last good files not stored", "dir", store.FolderPolicies, "err", err)
	} else {
		st.noteStored(p)
	}
	st.installPlan(p)
	return nil
}
