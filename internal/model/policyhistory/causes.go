package policyhistory

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const (
	// PluginManager and PermanentManager are the field managers of the plugin.
	PluginManager    = "kubectl-bulkhead"
	PermanentManager = "bulkhead"
	// ChangeCause is the annotation that has the message of the latest command.
	ChangeCause = "kubernetes.io/change-cause"

	// maxSkew is above the difference between the clocks of a user and a node.
	maxSkew = time.Minute
)

// journaled is a pointer to an Entry, or to a type that embeds one.
type journaled interface {
	comparable
	entry() *Entry
}

func (e *Entry) entry() *Entry { return e }

// Start returns when the command began, or when it ended if the entry lacks that.
func (e *Entry) Start() time.Time { return cmp.Or(e.Began, e.Time) }

// distance returns how long before or after the command a node saw something.
func (e *Entry) distance(at time.Time) time.Duration {
	return max(e.Start().Sub(at), at.Sub(e.Time), 0)
}

// IsNear reports whether the command may have run at a time of a node's clock.
func (e *Entry) IsNear(at time.Time) bool { return e.distance(at) < maxSkew }

// CausesOf returns the command of each edit that one node saw: for each change, those of its policies and then those of its
// modes. It is nil for an edit of another tool. Each write explains one edit, which is the nearest in time.
//
// A write that the last command has reverted does not explain the last edit of its object, because the node would have seen
// that revert afterwards. Another tool has then repeated the write, whose own edit the node has missed or dated differently.
func CausesOf[C journaled](changes []api.ObjectChange, commands []C) [][]C {
	type write struct {
		command C
		index   int
	}
	type match struct {
		write
		change, edit int
	}
	var matches []match
	isRepeated := repetitions(changes, commands)
	out := make([][]C, len(changes))
	for i, c := range changes {
		out[i] = make([]C, len(c.Policies)+len(c.Modes))
		for _, command := range commands {
			if !MayBePlugin(c.Who) || !command.entry().IsNear(c.Time) {
				continue
			}
			writes := command.entry().Writes()
			for j, seen := range c.Policies {
				k := slices.IndexFunc(writes, func(w api.PolicyText) bool { return isEdit(w, seen) })
				if k >= 0 && !isRepeated(seen.PolicyName, writes[k].Before, c.Time) {
					matches = append(matches, match{write{command, k}, i, j})
				}
			}
			for j, seen := range c.Modes {
				if k := slices.Index(command.entry().Modes, seen); k >= 0 && !isRepeated(NameOfMode(seen), seen.Before, c.Time) {
					matches = append(matches, match{write{command, len(writes) + k}, i, len(c.Policies) + j})
				}
			}
		}
	}

	slices.SortStableFunc(matches, func(a, b match) int {
		return cmp.Compare(a.command.entry().distance(changes[a.change].Time), b.command.entry().distance(changes[b.change].Time))
	})
	var none C
	used := map[write]bool{}
	for _, m := range matches {
		if !used[m.write] && out[m.change][m.edit] == none {
			used[m.write], out[m.change][m.edit] = true, m.command
		}
	}
	return out
}

// NameOfMode names an edited mode like a policy without a kind.
func NameOfMode(e api.ModeEdit) api.PolicyName {
	return api.PolicyName{Namespace: e.Namespace, Name: e.Service}
}

// repetitions returns a function that reports whether an edit is the last one of its object, replaces the value that the last
// command has written at about that time, and follows that command. The changes may end before the command, as a page does, so
// the edit must be later than its beginning, or the object must have more edits than commands.
func repetitions[C journaled](changes []api.ObjectChange, commands []C) func(object api.PolicyName, before string, at time.Time) bool {
	edits := map[api.PolicyName][]time.Time{}
	for _, c := range changes {
		for _, e := range c.Policies {
			edits[e.PolicyName] = append(edits[e.PolicyName], c.Time)
		}
		for _, e := range c.Modes {
			edits[NameOfMode(e)] = append(edits[NameOfMode(e)], c.Time)
		}
	}

	type write struct {
		*Entry
		value string
	}
	writes := map[api.PolicyName][]write{}
	for _, command := range commands {
		e := command.entry()
		for _, p := range e.Writes() {
			writes[p.PolicyName] = slices.Insert(writes[p.PolicyName], 0, write{e, p.After}) // MaxFunc prefers the first
		}
		for _, m := range e.Modes {
			writes[NameOfMode(m)] = append(writes[NameOfMode(m)], write{e, m.Mode})
		}
	}
	return func(object api.PolicyName, before string, at time.Time) bool {
		last := slices.MaxFunc(writes[object], func(a, b write) int { return a.Compare(b.Entry) })
		if !slices.MaxFunc(edits[object], time.Time.Compare).Equal(at) || !last.IsNear(at) || !SameVersion(last.value, before) {
			return false
		}
		seen := slices.DeleteFunc(slices.Clone(edits[object]), func(t time.Time) bool { return at.Sub(t) >= maxSkew })
		made := slices.DeleteFunc(slices.Clone(writes[object]), func(w write) bool { return !w.IsNear(at) })
		return !at.Before(last.Start()) || len(seen) > len(made)
	}
}

// MayBePlugin reports whether a list of field managers has one of the plugin. A deletion has no manager.
func MayBePlugin(managers string) bool {
	names := strings.FieldsFunc(managers, func(r rune) bool { return r == ' ' || r == ',' })
	return len(names) == 0 || slices.Contains(names, PluginManager) || slices.Contains(names, PermanentManager)
}

// isEdit reports whether the edit in an entry is the one that a daemon saw.
func isEdit(written api.PolicyText, seen api.PolicyEdit) bool {
	switch {
	case written.PolicyName != seen.PolicyName || (written.After == "") != seen.Removed:
		return false
	case seen.Before == "" || seen.Before == OmittedText:
		return (written.Before == "") == (seen.Before == "")
	}
	return SameVersion(written.Before, seen.Before)
}

// SameVersion reports whether two texts of one policy have the same content. An empty text means that it does not exist.
func SameVersion(a, b string) bool {
	if a == b || a == "" || b == "" {
		return a == b
	}
	var x, y struct {
		APIVersion string
		Metadata   struct{ Labels, Annotations map[string]string }
		Spec       map[string]any
	}
	if yaml.Unmarshal([]byte(a), &x) != nil || yaml.Unmarshal([]byte(b), &y) != nil {
		return false
	}
	delete(x.Metadata.Annotations, ChangeCause)
	delete(y.Metadata.Annotations, ChangeCause)
	return x.APIVersion == y.APIVersion && maps.EqualFunc(x.Spec, y.Spec, reflect.DeepEqual) &&
		maps.Equal(x.Metadata.Labels, y.Metadata.Labels) && maps.Equal(x.Metadata.Annotations, y.Metadata.Annotations)
}
