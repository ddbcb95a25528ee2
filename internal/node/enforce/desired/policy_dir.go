package desired

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// policyFiles has the last valid version of each file in policyDir.
type policyFiles = lastgood.Files[[]policy.Policy]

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
	var applyErr error
	if changed {
		applyErr = st.usePolicyFiles(next)
	}
	if applyErr == nil {
		st.policyFiles = next
	} else {
		errs = append(errs, applyErr)
	}
	resolved := func(key string) bool {
		_, exists := files[key]
		_, good := st.policyFiles.Good[key]
		return filepath.IsAbs(key) && (good || !exists) // only the key of a file is an absolute path
	}
	dropped := st.dropUnreadable(resolved)
	if dropped {
		wait, cancel := context.WithTimeout(context.Background(), SyncTimeout)
		defer cancel()
		st.hooks.Dataplane.Sync(wait, CauseFiles)
	}
	st.health.SetErrors(store.FolderPolicies, append(errs, next.Errors()...))
}

// usePolicyFiles applies the valid files of policyDir together with the policies of other sources.
func (st *State) usePolicyFiles(files policyFiles) error {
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
	warnings, _ := impact.OpeningWarnings(impact.OfServices(&p.Plan, ""), p.Base().View)
	for _, text := range warnings {
		st.log.Warn("policyDir opens a service", "reason", text)
	}
	_, err = st.commitAndApply(context.Background(), p)
	return err
}

// withFiles merges the policies of files with those of other sources. A file that defines an existing policy is
// refused and keeps its last valid version.
func withFiles(byRef map[store.PolicyRef]Policy, files, before policyFiles, now time.Time) (map[store.PolicyRef]Policy, error) {
	next, reverted := mergeFiles(byRef, files, before, now)
	for reverted {
		next, reverted = mergeFiles(byRef, files, before, now)
	}
	if len(next) > state.MaxPolicies {
		return nil, fmt.Errorf("%d policies, limit %d", len(next), state.MaxPolicies)
	}
	return next, nil
}

// mergeFiles is one pass of withFiles. If a file was reverted to its last valid version, another pass is needed.
func mergeFiles(byRef map[store.PolicyRef]Policy, files, before policyFiles, now time.Time) (_ map[store.PolicyRef]Policy, reverted bool) {
	next := map[store.PolicyRef]Policy{}
	for ref, p := range byRef {
		if p.From == store.SourceAPI || p.From == store.SourceKubernetes {
			next[ref] = p
		}
	}
	for rank := range 3 { // unchanged, modified and new files
		for _, path := range files.Paths() {
			if files.Rank(path, before) != rank {
				continue
			}
			err := addFile(next, byRef, path, files.Good[path].Value, now)
			if err != nil {
				fileReverted := files.Refuse(path, before, err)
				reverted = reverted || fileReverted
			}
		}
	}
	return next, reverted
}

// addFile adds the policies of a file to next, or none if another source has one of them. A policy that is unchanged
// from before keeps its time.
func addFile(next, before map[store.PolicyRef]Policy, path string, list []policy.Policy, now time.Time) error {
	for i := range list {
		ref := store.PolicyRefOf(&list[i])
		if other, exists := next[ref]; exists && other.From != path {
			return fmt.Errorf("%s: %s is managed by %s already; remove it from one of them", list[i].Source, ref, other.From)
		}
	}
	for i := range list {
		ref := store.PolicyRefOf(&list[i])
		p := Policy{Policy: list[i], From: path, Applied: now}
		if old, existed := before[ref]; existed && old.From == path && old.Text == p.Text {
			p.Applied = old.Applied
		}
		next[ref] = p
	}
	return nil
}
