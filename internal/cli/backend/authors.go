package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// A daemon sees only the field manager of a change of objects, which is the same for all users of the plugin. The journal
// has the user, so every response that lists such changes gets its authors from there.

// journalEntries returns the recent commands. After an error there are none, so the authors stay as the daemon saw them.
func (b *Cluster) journalEntries(ctx context.Context) []history.Entry {
	j, err := b.findJournal(ctx, func(history.Entry) bool { return true })
	if err != nil {
		return nil
	}
	return j.entries
}

// attribute adds the user, the number and the message of the command that caused each change of objects.
func (b *Cluster) attribute(ctx context.Context, rows []api.Generation, changes []api.ObjectChange) {
	if len(changes) == 0 {
		return
	}
	entries := b.journalEntries(ctx)
	for _, c := range changes {
		i := slices.IndexFunc(rows, func(g api.Generation) bool { return g.Number == c.Number })
		if i < 0 {
			continue
		}
		if e := causeOf(c, entries); e != nil {
			rows[i].Who = cmp.Or(e.Who, rows[i].Who)
			rows[i].Message += fmt.Sprintf(" (change %d: %s)", e.Number, cmp.Or(e.Message, e.Cause))
		}
	}
}

// records adds the users to the changes in a page of the nodes' history.
func (b *Cluster) records(r *http.Request) (*http.Response, error) {
	resp, err := b.forward(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	var page map[string]json.RawMessage // the other rows pass unchanged
	var changes []api.RecordedChange
	if err = json.NewDecoder(resp.Body).Decode(&page); err == nil && page["changes"] != nil {
		err = json.Unmarshal(page["changes"], &changes)
	}

	ofObjects := func(c api.RecordedChange) bool { return c.Cause == state.SourceKubernetes }
	if err == nil && slices.ContainsFunc(changes, ofObjects) {
		entries := b.journalEntries(r.Context())
		for i, c := range changes {
			if e := causeOf(history.ObjectChangeOf(c), entries); e != nil && ofObjects(c) {
				changes[i].Who = cmp.Or(e.Who, c.Who)
			}
		}
		page["changes"], err = json.Marshal(changes)
	}
	return respondInstead(resp, page, err)
}

// causeOf returns the entry that has all edits of a change of objects, or nil. Of several, it returns the nearest in time.
func causeOf(c api.ObjectChange, entries []history.Entry) (cause *history.Entry) {
	if len(c.Modes)+len(c.Policies) == 0 || !mayBePlugin(c.Who) {
		return nil
	}
	nearest := time.Minute // above the duration of a command, and the difference between clocks
	for i, e := range entries {
		lacksMode := func(m api.ModeEdit) bool { return !slices.Contains(e.Modes, m) }
		lacksPolicy := func(p api.PolicyEdit) bool {
			return !slices.ContainsFunc(e.Policies, func(x api.PolicyText) bool { return isEdit(x, p) })
		}
		distance := e.Time.Sub(c.Time).Abs()
		if distance < nearest && !slices.ContainsFunc(c.Modes, lacksMode) && !slices.ContainsFunc(c.Policies, lacksPolicy) {
			cause, nearest = &entries[i], distance
		}
	}
	return cause
}

// mayBePlugin reports whether a list of field managers has one of the plugin. A deletion has no manager.
func mayBePlugin(managers string) bool {
	names := strings.FieldsFunc(managers, func(r rune) bool { return r == ' ' || r == ',' })
	return len(names) == 0 || slices.Contains(names, fieldManager) || slices.Contains(names, limitManager)
}

// isEdit reports whether the edit in an entry is the one that a daemon saw.
func isEdit(written api.PolicyText, seen api.PolicyEdit) bool {
	switch {
	case written.PolicyName != seen.PolicyName || (written.After == "") != seen.Removed:
		return false
	case seen.Before == "" || seen.Before == history.OmittedText:
		return (written.Before == "") == (seen.Before == "")
	}
	before, err := decode(seen.Before)
	return err == nil && written.Before == before.version()
}
