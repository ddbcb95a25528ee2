package folder

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A rule that only the active version of a policy has was either added live or removed from the file. To tell the two
// apart, generatedFolder has a record of what commands have removed, for as long as the active version stays the same.

const removalSuffix = ".unapplied"

// removal is the record of one policy.
type removal struct {
	Policy  api.PolicyName `json:"policy"`
	Applied time.Time      `json:"applied"` // identifies the active version
	Texts   []string       `json:"texts"`   // the policy before each removal
}

func removalPath(dir string, key policy.Key) string {
	return filepath.Join(dir, generatedFolder, strings.Join([]string{key.Kind, key.Namespace, key.Name}, "_")+removalSuffix)
}

// byKey indexes the policies that are no shadows.
func byKey(active []api.Policy) map[policy.Key]api.Policy {
	out := map[policy.Key]api.Policy{}
	for _, p := range active {
		if p.Mode != policy.ModeShadow {
			out[policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}] = p
		}
	}
	return out
}

// readRemovals returns the records that are still unapplied, and the paths of the others.
func readRemovals(dir string, active map[policy.Key]api.Policy) (pending map[policy.Key]removal, obsolete []string) {
	pending = map[policy.Key]removal{}
	entries, _ := os.ReadDir(filepath.Join(dir, generatedFolder)) // without records, every difference is reported
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), removalSuffix) {
			continue
		}
		path := filepath.Join(dir, generatedFolder, e.Name())
		var r removal
		data, _ := manifest.ReadFile(path)
		isValid := json.Unmarshal(data, &r) == nil
		if live, found := active[policy.Key(r.Policy)]; isValid && found && live.Applied.Equal(r.Applied) {
			pending[policy.Key(r.Policy)] = r
		} else {
			obsolete = append(obsolete, path)
		}
	}
	return pending, obsolete
}

// Snapshot is the text of a folder's files before a command.
type Snapshot struct {
	dir      string
	files    map[string]string // by path
	complete bool              // no file is missing because of an error
}

// NewSnapshot reads a folder. It leaves errors to the command.
func NewSnapshot(dir string) Snapshot {
	s := Snapshot{dir: dir, files: map[string]string{}}
	paths, _, treeErr := manifest.Tree(dir)
	files, err := readAll(paths, &manifest.Budget{})
	_, statErr := os.Stat(dir)
	s.complete = err == nil && (treeErr == nil || errors.Is(statErr, os.ErrNotExist))
	for _, f := range files {
		s.files[f.Name] = f.Data
	}
	return s
}

// changedSince returns the policies of the files that are new or differ from another snapshot.
func (s Snapshot) changedSince(other Snapshot, namespace string) map[policy.Key]policy.Policy {
	out := map[policy.Key]policy.Policy{}
	for path, text := range s.files {
		if other.files[path] == text {
			continue
		}
		parsed, err := patch.ParseFolder(&api.Folder{Files: []api.File{{Name: path, Data: text}}, Namespace: namespace})
		if err != nil { // another kind of file
			continue
		}
		for _, p := range parsed.Policies {
			if !p.Shadow {
				out[p.Key()] = p
			}
		}
	}
	return out
}

// NoteRemovals records the parts of active policies that have left the folder since the snapshot. namespace is that of
// the policies that name none. listActive is called only if a policy has lost something.
func (s Snapshot) NoteRemovals(namespace string, listActive func() ([]api.Policy, error), now time.Time) error {
	current := NewSnapshot(s.dir)
	before, after := s.changedSince(current, namespace), current.changedSince(s, namespace)
	maps.DeleteFunc(before, func(key policy.Key, was policy.Policy) bool {
		is, stays := after[key]
		return stays && lacking(&was, now, &is).size() == 0
	})
	if len(before) == 0 {
		return nil
	}
	list, err := listActive()
	if err != nil { // the command may not need a daemon
		return nil
	}
	active := byKey(list)
	pending, obsolete := readRemovals(s.dir, active)
	for _, path := range obsolete {
		err = errors.Join(err, os.Remove(path))
	}

	for key, was := range before {
		live, _ := policytext.Parse(active[key].YAML)
		if live == nil {
			continue
		}
		if is, stays := after[key]; stays && lacking(live, now, &is).size() <= lacking(live, now, &is, &was).size() {
			continue
		}
		data, _ := json.Marshal(removal{api.PolicyName(key), active[key].Applied, append(pending[key].Texts, was.Text)}) // plain values
		err = errors.Join(err, WriteFile(removalPath(s.dir, key), append(data, '\n')), hideGenerated(s.dir))
	}
	return err
}

// Unapplied returns the policies that applying a folder would create or extend, and those from which commands have
// removed something that is still active.
func Unapplied(dir string, folder *api.Folder, list []api.Policy, now time.Time) ([]policy.Key, error) {
	parsed, err := patch.ParseFolder(folder)
	if err != nil {
		return nil, err
	}
	active := byKey(list)
	pending, _ := readRemovals(dir, active)

	var keys []policy.Key
	for _, file := range parsed.Policies {
		if file.Shadow {
			continue
		}
		live, _ := policytext.Parse(active[file.Key()].YAML)
		_, lostParts := pending[file.Key()]
		delete(pending, file.Key())
		isAhead := live == nil || lacking(&file, now, live).size() > 0 || !sameLookups(&file, live)
		if isAhead || lostParts && lacking(live, now, &file).size() > 0 {
			keys = append(keys, file.Key())
		}
	}
	keys = slices.AppendSeq(keys, maps.Keys(pending)) // they have left the folder
	slices.SortFunc(keys, func(a, b policy.Key) int { return strings.Compare(a.String(), b.String()) })
	return keys, nil
}

func sameLookups(a, b *policy.Policy) bool {
	x, y := a.Spec.Lookups, b.Spec.Lookups
	return (x == nil) == (y == nil) && (x == nil || slices.Equal(x.Names, y.Names))
}

// Reverted returns the policies that a folder already has as some edits would leave them. That includes their absence.
func Reverted(dir string, edits []api.PolicyText) map[policy.Key]bool {
	files, _ := Read(dir) // the caller reports the error when it writes
	docs := splitFiles(files)
	out := map[policy.Key]bool{}
	for _, e := range edits {
		text := ""
		_, _ = docs.edit(policy.Key(e.PolicyName), func(document string) (string, error) { text = document; return document, nil })
		is, _ := policytext.Parse(text)
		want, _ := policytext.Parse(e.After)
		out[policy.Key(e.PolicyName)] = policytext.SameVersion(is, want)
	}
	return out
}
