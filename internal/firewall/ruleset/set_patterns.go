package ruleset

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// A set of permissions, denials or group members can serve as a pattern for the same set of other sides. Many workloads
// can then share one list of sets.

// ElementsFor returns the elements that a set has for other sides.
func ElementsFor(pattern *nft.Set, sides []Side) []nft.Element {
	return sourceFor(pattern, sides).Elements()
}

// ChangesFor returns the elements to delete from a set and to add to it if the sides change from was to is. Calls for
// the same sides should share memo.
func ChangesFor(pattern *nft.Set, was, is []Side, memo map[any]any) (del, add []nft.Element) {
	if f, ok := pattern.Source.(*source); ok && !f.mayChange(entriesFor(pattern, was), entriesFor(pattern, is), memo) {
		return nil, nil
	}
	return sourceFor(pattern, was).Changes(sourceFor(pattern, is), memo)
}

// sourceFor returns a source like that of pattern, which generates its elements from sides.
func sourceFor(pattern *nft.Set, sides []Side) nft.ElementSource {
	if m, ok := pattern.Source.(*members); ok {
		return &members{m.PeerGroup, sides[0].Allowed.grouping} // both sides have the same grouping
	}
	f := pattern.Source.(*source)
	return f.addrFamily.from(entriesFor(pattern, sides), f.forms)
}

// entriesFor returns the entries of sides that fill a set of permissions or denials.
func entriesFor(pattern *nft.Set, sides []Side) *Entries {
	side := sides[slices.Index(Directions[:], pattern.Source.(*source).Dir)]
	if IsDenySet(pattern.Name) {
		return side.Denied
	}
	return side.Allowed
}
