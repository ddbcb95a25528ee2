package ordered

import "slices"

// Diff compares two lists that are sorted by compare. It returns the values that are only in have, and those that are only
// in want. The results may share memory with the lists.
func Diff[T comparable](have, want []T, compare func(a, b T) int) (removed, added []T) {
	if len(have) > 0 && len(have) == len(want) && &have[0] == &want[0] { // the same list
		return nil, nil
	}
	if len(have) == 0 || len(want) == 0 {
		return slices.Clip(have), slices.Clip(want)
	}
	for len(have) > 0 && len(want) > 0 {
		order := 0
		if have[0] != want[0] {
			order = compare(have[0], want[0])
		}
		switch {
		case order == 0:
			have = have[1:]
			want = want[1:]
		case order < 0:
			removed = append(removed, have[0])
			have = have[1:]
		default:
			added = append(added, want[0])
			want = want[1:]
		}
	}
	return append(removed, have...), append(added, want...)
}
