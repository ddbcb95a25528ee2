package policyedit

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// merge combines manual edits (mine) and newly generated text (fresh), line by line if possible and otherwise by
// adding rules. It returns nil on a conflict.
func merge(base, mine, fresh []byte, key *policy.Key) []byte {
	if key == nil {
		return mergeLines(base, mine, fresh)
	}
	if list, err := policy.ParseAmong("mine", mine); err == nil && len(list) == 1 { // otherwise the lines of another policy may be mistaken for this one's
		if text := mergeLines(base, mine, fresh); text != nil {
			return text
		}
	}
	return addLearned(base, mine, fresh, *key)
}

// mergeLines is a three-way merge. It returns nil on a conflict or if the result is not a valid policy.
func mergeLines(base, mine, fresh []byte) []byte {
	b := lines(base)
	m := lines(mine)
	f := lines(fresh)
	inMine := commonLines(b, m)
	inFresh := commonLines(b, f)
	if inMine == nil || inFresh == nil {
		return nil
	}
	var out []string
	i := 0
	j := 0
	k := 0
	for s := 0; s <= len(b); s++ {
		toMine := len(m)
		toFresh := len(f)
		if s < len(b) {
			if toMine, toFresh = inMine[s], inFresh[s]; toMine < 0 || toFresh < 0 {
				continue
			}
		}
		was := b[i:s]
		here := m[j:toMine]
		there := f[k:toFresh]
		switch {
		case slices.Equal(here, was), slices.Equal(here, there):
			out = append(out, there...)
		case slices.Equal(there, was):
			out = append(out, here...)
		case len(was) == 0: // both added something
			out = append(append(out, here...), there...)
		default:
			return nil
		}
		if s < len(b) {
			out = append(out, b[s])
		}
		i = s + 1
		j = toMine + 1
		k = toFresh + 1
	}
	text := []byte(strings.Join(out, ""))
	if _, err := policy.ParseAmong("merged", text); err != nil {
		return nil
	}
	return text
}

func lines(text []byte) []string { return slices.Collect(strings.Lines(string(text))) }

// maxCompared limits the work of commonLines. A generated policy has a few hundred lines.
const maxCompared = 25_000_000

// commonLines finds the longest common subsequence, and returns for each line of a its index in b, or -1. It returns
// nil if the inputs are too long.
func commonLines(a, b []string) []int {
	if len(a)*len(b) > maxCompared {
		return nil
	}
	rest := make([][]int32, len(a)+1) // how many lines a[i:] and b[j:] have in common
	rest[len(a)] = make([]int32, len(b)+1)
	for i := len(a) - 1; i >= 0; i-- {
		rest[i] = make([]int32, len(b)+1)
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				rest[i][j] = rest[i+1][j+1] + 1
			} else {
				rest[i][j] = max(rest[i+1][j], rest[i][j+1])
			}
		}
	}
	out := make([]int, len(a))
	for i, j := 0, 0; i < len(a); {
		switch {
		case j < len(b) && a[i] == b[j]:
			out[i] = j
			i = i + 1
			j = j + 1
		case j < len(b) && rest[i][j+1] > rest[i+1][j]:
			j++
		default:
			out[i] = -1
			i++
		}
	}
	return out
}
