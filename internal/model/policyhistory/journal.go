package policyhistory

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// FirstEntry is below the numbers of all entries, which are Unix times in milliseconds, and above all other numbers.
const FirstEntry = 1000 * FirstObjectChange

// The plugin keeps its entries in ConfigMaps, which are called journals.
const (
	JournalName = "bulkhead-changes"
	JournalKey  = "changes.json.gz" // of the binary data

	// CentralJournal is the namespace of the administrators' journal. It exists wherever Bulkhead is installed.
	CentralJournal = "kube-system"
	// MaxJournalText limits the bytes of a journal before compression.
	MaxJournalText = 64 << 20
)

// DecodeJournal returns the entries in the data of a journal, newest first.
func DecodeJournal(data map[string][]byte) (entries []Entry, _ error) {
	text, err := gzip.NewReader(bytes.NewReader(data[JournalKey]))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(text, MaxJournalText)).Decode(&entries)
	}
	return entries, err
}

// Entry is the plugin's own record of one command that wrote Kubernetes objects. Daemons see only the single writes, so
// they cannot tell where a command begins and ends.
type Entry struct {
	Number   uint64    `json:"number"`
	Began    time.Time `json:"began,omitzero"`
	Time     time.Time `json:"time"`
	Who      string    `json:"who,omitempty"`
	Scope    string    `json:"scope,omitempty"` // the namespace that the command had selected
	Cause    string    `json:"cause"`
	Message  string    `json:"message,omitempty"`
	Undoes   uint64    `json:"undoes,omitempty"`
	Declined bool      `json:"declined,omitempty"` // it was not confirmed, and has been rolled back

	Policies  []api.PolicyText  `json:"policies,omitempty"`
	Modes     []api.ModeEdit    `json:"modes,omitempty"`
	Overrides map[string]string `json:"overrides,omitempty"` // the modes set by command that it removed, by service
	Replaced  []api.ModeEdit    `json:"replaced,omitempty"`  // the modes of services that a lower mode of their namespace has replaced

	// These identify its parts in the policy history of a daemon.
	Steps       []api.PolicyText `json:"steps,omitempty"`       // all writes of policies, if some had intermediate versions
	Generations []uint64         `json:"generations,omitempty"` // in which it changed modes set by command
}

// Writes returns the edits of policies as a daemon sees them.
func (e *Entry) Writes() []api.PolicyText {
	if len(e.Steps) > 0 {
		return e.Steps
	}
	return e.Policies
}

// Compare orders entries by when they were recorded. Within a journal, numbers increase even if the clocks of users differ.
func (e *Entry) Compare(other *Entry) int {
	return cmp.Or(cmp.Compare(e.Number, other.Number), e.Time.Compare(other.Time))
}

// IsValidIn reports whether the journal of a namespace may have an entry. A team can write anything into its journal,
// and an administrator may run the undo, so such an entry must stay within what the team can change itself.
func (e *Entry) IsValidIn(namespace string) bool {
	outside := func(p api.PolicyText) bool {
		return p.Namespace != namespace || p.Kind != policy.KindPolicy && p.Kind != policy.KindNetworkPolicy
	}
	onlyPolicies := len(e.Modes)+len(e.Overrides)+len(e.Replaced)+len(e.Generations) == 0
	return namespace == CentralJournal || (onlyPolicies && !slices.ContainsFunc(slices.Concat(e.Policies, e.Steps), outside))
}

// Concerns reports whether an entry selected or changed a namespace. "" stands for all.
func (e *Entry) Concerns(namespace string) bool {
	return namespace == "" || e.Scope == namespace || slices.Contains(e.Namespaces(), namespace)
}

// Row describes the entry for a list.
func (e *Entry) Row() api.Generation {
	g, _ := OfEntries([]Entry{*e}, func(Entry) bool { return true }).find(e.Number) // this log is in memory, and has it
	out := row(g)
	out.Changes = nil
	out.Message = changedNames(g)
	if e.Message != "" {
		out.Message = strings.TrimSpace(out.Message + " (" + e.Message + ")")
	}
	return out
}

// Namespaces returns the namespaces that an entry changes. "" stands for cluster-wide policies.
func (e *Entry) Namespaces() (out []string) {
	for _, p := range e.Policies {
		out = append(out, p.Namespace)
	}
	for _, m := range slices.Concat(e.Modes, e.Replaced) {
		out = append(out, m.Namespace)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// OfEntries returns the policy history of entries, which are sorted newest first. An undo without a number considers only
// those for which own returns true. The changes and modes of each generation are in the order of its entry.
func OfEntries(entries []Entry, own func(Entry) bool) Log {
	m := &Memory{texts: map[Hash]string{}}
	version := func(text string) *PolicyState {
		if text == "" {
			return nil
		}
		m.texts[HashOf(text)] = text
		return &PolicyState{Text: HashOf(text), From: state.SourceKubernetes}
	}

	for _, e := range entries {
		g := Generation{Number: e.Number, Time: e.Time, Who: e.Who, Cause: e.Cause, Message: e.Message,
			Undoes: e.Undoes, Requested: own(e)}
		if e.Undoes != 0 {
			g.Cause = UndoCause(e.Undoes)
		}
		if e.Declined {
			g.State = StateRolledBack
		}
		for _, p := range e.Policies {
			slot := state.PolicyRef{Key: policy.Key(p.PolicyName)}.StoreKey()
			g.Changes = append(g.Changes, PolicyChange{slot, version(p.Before), version(p.After)})
		}
		for _, x := range e.Modes {
			g.Modes = append(g.Modes, ModeChange{Service: x.Namespace + "/" + x.Service, Before: LabelMode(x.Before), After: LabelMode(x.Mode)})
		}
		m.List = append(m.List, g)
	}
	return Log{m, FirstObjectChange}
}

// UndoCause returns the cause of the generation that undoes change n.
func UndoCause(n uint64) string { return fmt.Sprintf("%s of %d", CauseUndo, n) }
