package desired

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
)

// A record that this release cannot read stays in the store until it is replaced or deleted. See [state.Unreadable].

// noteUnreadable adds a record during Restore.
func (st *State) noteUnreadable(key, text string, err error) {
	st.swapSnapshot(func(next *Snapshot) {
		next.Unreadable = append(slices.Clip(next.Unreadable), state.NewUnreadable(key, text, err))
	})
	st.reportUnreadable()
}

// dropUnreadable forgets the records that were replaced or deleted, and reports whether there were any.
func (st *State) dropUnreadable(gone func(key string) bool) bool {
	dropped, kept := partition(st.current.Load().Unreadable, gone)
	if len(dropped) == 0 {
		return false
	}
	st.swapSnapshot(func(next *Snapshot) {
		if policies, err := next.Policies.WithoutStandIns(dropped); err == nil { // a subset of valid policies is valid
			next.Policies = policies
			next.Unreadable = kept
		}
	})
	st.reportUnreadable()
	return true
}

func partition(records []state.Unreadable, gone func(key string) bool) (dropped, kept []state.Unreadable) {
	for _, u := range records {
		if gone(u.Key) {
			dropped = append(dropped, u)
		} else {
			kept = append(kept, u)
		}
	}
	return dropped, kept
}

// replaces reports whether a finished plan overwrites or deletes a stored policy.
func (p *Plan) replaces(key string) bool {
	_, put := p.Change.Put[key]
	return put || slices.Contains(p.Change.Delete, key)
}

// reportModes sets or clears the error about stored modes.
func (st *State) reportModes(err error) {
	var errs []error
	if err != nil {
		errs = append(errs, fmt.Errorf("this version cannot read some stored modes: %w; "+
			"an unknown mode counts as enforce; upgrade bulkheadd, or remove it: bulkhead mode SERVICE default", err))
	}
	st.unreadableModes = err != nil
	st.health.SetErrors("unreadable modes", errs)
}

func (st *State) reportUnreadable() {
	var errs []error
	for _, u := range st.current.Load().Unreadable {
		errs = append(errs, fmt.Errorf("this version cannot read the stored %s: %w; "+
			"it is kept, and running workloads that it may select keep their rules; "+
			"upgrade bulkheadd, or replace or delete it", u.Key, u.Err))
	}
	st.health.SetErrors("unreadable", errs)
}

// isUnreadable reports whether a policy is stored but cannot be read.
func (p *Plan) isUnreadable(key string) bool {
	return slices.ContainsFunc(p.unreadable, func(u state.Unreadable) bool { return u.Key == key })
}

// deleteUnreadable plans the deletion of the named policies that are stored but not loaded, and returns the other names.
func (p *Plan) deleteUnreadable(names []api.PolicyName) (others []api.PolicyName) {
	for _, n := range names {
		key, ref, found := p.findUnloaded(n)
		if !found {
			others = append(others, n)
			continue
		}
		p.Change.Delete = append(p.Change.Delete, key)
		p.Result.Removed = append(p.Result.Removed, ref.String())
	}
	return others
}

// findUnloaded returns the first policy with a name that is stored but not loaded.
func (p *Plan) findUnloaded(n api.PolicyName) (key string, ref state.PolicyRef, found bool) {
	for _, u := range p.unreadable {
		ref, err := state.ParsePolicyRef(u.Key)
		if _, loaded := p.Wanted[ref]; err == nil && !loaded && state.MatchesName(ref, n) {
			return u.Key, ref, true
		}
	}
	return "", state.PolicyRef{}, false
}

// restoreFiles parses the stored copies of the files in policyDir. A copy that cannot be parsed is reported only if the
// file on disk is refused too.
func (st *State) restoreFiles(texts map[string][]byte) policyFiles {
	files := lastgood.Restore(texts, parsePolicies)
	for _, path := range slices.Sorted(maps.Keys(texts)) {
		if _, good := files.Good[path]; good {
			continue
		}
		if data, err := os.ReadFile(path); err == nil {
			if _, err := st.Signing.parseFile(path, data); err != nil {
				st.noteUnreadable(path, string(texts[path]), err)
			}
		}
	}
	return files
}

// fileTexts returns the files to store, including those that cannot be read.
func (st *State) fileTexts(files policyFiles) map[string][]byte {
	texts := files.Texts()
	for _, u := range st.current.Load().Unreadable {
		if filepath.IsAbs(u.Key) && texts[u.Key] == nil {
			texts[u.Key] = []byte(u.Text)
		}
	}
	return texts
}
