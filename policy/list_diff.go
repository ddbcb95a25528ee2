package policy

// Same reports whether two lists share their storage.
func (l List) Same(o List) bool {
	return l.n == o.n && (l.n == 0 || &l.parts[0] == &o.parts[0])
}

// Equal reports whether two lists have the same entries, including the names of their rules.
func (l List) Equal(o List) bool {
	return l.n == o.n && (l.Same(o) || !l.DiffersByMore(o, 0))
}

// DiffersByMore reports whether more than n entries are in only one of the two lists.
func (l List) DiffersByMore(o List, n int) bool {
	count := func(Entry) bool {
		n--
		return n >= 0
	}
	differ(l, o, count, count)
	return n < 0
}

// Diff returns the entries that are only in l, and those that are only in o.
func (l List) Diff(o List) (removed, added []Entry) {
	onRemoved := func(e Entry) bool {
		removed = append(removed, e)
		return true
	}
	onAdded := func(e Entry) bool {
		added = append(added, e)
		return true
	}
	differ(l, o, onRemoved, onAdded)
	return removed, added
}

// differ visits the differing entries of two lists in order, until a callback returns false. It skips shared parts,
// which both lists reach at the same step because they are sorted.
func differ(a, b List, onlyA, onlyB func(Entry) bool) {
	x := a.parts
	y := b.parts
	i, j := 0, 0 // positions in x[0] and y[0]
	for len(x) > 0 || len(y) > 0 {
		if i == 0 && j == 0 && len(x) > 0 && len(y) > 0 && x[0] == y[0] {
			x = x[1:]
			y = y[1:]
			continue
		}
		order := 0 // negative if the next entry is only in a, positive if it is only in b
		switch {
		case len(x) == 0:
			order = 1
		case len(y) == 0:
			order = -1
		case x[0].entries[i] != y[0].entries[j]:
			order = compareEntries(x[0].entries[i], y[0].entries[j])
		}
		if order < 0 && !onlyA(x[0].entries[i]) {
			return
		}
		if order > 0 && !onlyB(y[0].entries[j]) {
			return
		}
		if order <= 0 {
			i++
			if i == len(x[0].entries) {
				x = x[1:]
				i = 0
			}
		}
		if order >= 0 {
			j++
			if j == len(y[0].entries) {
				y = y[1:]
				j = 0
			}
		}
	}
}
