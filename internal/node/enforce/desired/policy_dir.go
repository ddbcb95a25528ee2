package desired

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// reloadPolicies reads policyDir and applies the changes. A file that is invalid, or defines a policy that another
// source manages, keeps its last valid version.
func (st *State) reloadPolicies() {
	st.change.Lock()
	defer st.change.Unlock()
	files, errs, err := st.policyFolder.Files()
	if err != nil && !lastgood.DirAbsent(err, len(st.policyFiles.Good)) {
		st.health.SetErrors(store.FolderPolicies, []error{fmt.Errorf("policyDir: %w; the previous policies stay active", err)})
		return
	}
	next, changed := st.policyFiles.Read(files, st.Signing.parseFile)
	if changed {
		err = st.usePolicyFiles(next)
	}
	if err == nil || !changed {
		st.policyFiles = next
		err = nil
	}
	resolved := func(key string) bool {
		_, exists := files[key]
		_, good := st.policyFiles.Good[key]
		return filepath.IsAbs(key) && (good || !exists)
	}
	if st.dropUnreadable(resolved) {
		wait, cancel := context.WithTimeout(context.Background(), SyncTimeout)
		defer cancel()
		st.hooks.Dataplane.Sync(wait, CauseFiles)
	}
	errs = append(append(errs, err), next.Errors()...)
	st.health.SetErrors(store.FolderPolicies, slices.DeleteFunc(errs, func(err error) bool { return err == nil }))
}

// usePolicyFiles applies the valid files of policyDir together with the policies of other sources.
func (st *State) usePolicyFiles(files lastgood.Files[[]policy.Policy]) error {
	p := st.newPlan(CauseFiles)
	byRef, err := withFiles(p.Wanted, files, st.policyFiles, st.now())
	if err != nil {
		return fmt.Errorf("policyDir: %w; nothing was changed", err)
	}
	p.Wanted = byRef
	p.Change.Files = st.fileTexts(files)
	if err := p.finish(); err != nil {
		return fmt.Errorf("policyDir: %w; nothing was changed", err)
	}
	if p.Change.Generation == nil && maps.EqualFunc(p.Change.Files, st.fileTexts(st.policyFiles), bytes.Equal) {
		return nil // a file that was refused is still refused
	}
	open, _ := impact.Unisolated(&p.Plan)
	for _, text := range open {
		st.log.Warn("policyDir opens a service", "reason", text)
	}
	_, err = st.commitAndApply(context.Background(), p)
	return err
}

// withFiles merges the policies of files with those of other sources. A file that defines an existing policy is
// refused and keeps its last valid version.
func withFiles(byRef map[store.PolicyRef]Policy, files, before lastgood.Files[[]policy.Policy], now time.Time) (map[store.PolicyRef]Policy, error) {
	for {
		next := map[store.PolicyRef]Policy{}
		for key, h := range byRef {
			if h.From == store.SourceAPI || h.From == store.SourceKubernetes {
				next[key] = h
			}
		}
		again := false
		for rank := range 3 {
			for _, path := range files.Paths() {
				if files.Rank(path, before) != rank {
					continue
				}
				if err := addFile(next, byRef, path, files.Good[path].Value, now); err != nil && files.Refuse(path, before, err) {
					again = true // with its last good version
				}
			}
		}
		switch {
		case again:
		case len(next) > state.MaxPolicies:
			return nil, fmt.Errorf("%d policies, limit %d", len(next), state.MaxPolicies)
		default:
			return next, nil
		}
	}
}

func addFile(next, before map[store.PolicyRef]Policy, path string, list []policy.Policy, now time.Time) error {
	for i := range list {
		if other, exists := next[store.PolicyRefOf(&list[i])]; exists && other.From != path {
			return fmt.Errorf("%s: %s is managed by %s already; remove it from one of them", list[i].Source, store.PolicyRefOf(&list[i]), other.From)
		}
	}
	for i := range list {
		h := Policy{Policy: list[i], From: path, Applied: now}
		if old, was := before[store.PolicyRefOf(&list[i])]; was && old.From == path && old.Text == h.Text {
			h.Applied = old.Applied
		}
		next[store.PolicyRefOf(&list[i])] = h
	}
	return nil
}
