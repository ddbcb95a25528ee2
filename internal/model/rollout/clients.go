package rollout

import "github.com/bulkhead-firewall/bulkhead/api"

// clientNotes describes the clients that policies cannot tell from others.
func (f *Facts) clientNotes() (notes []Sentence) {
	for _, w := range f.warnings {
		if w.Kind == api.WarningClients {
			notes = append(notes, quoted(w.Text))
		}
	}
	return notes
}
