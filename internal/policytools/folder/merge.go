package folder

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// merge combines manual edits (mine) and newly generated text (fresh). Merging lines keeps the order and the comments of
// both. Where that fails, [policytext.Carry] merges the rules. It returns nil on a conflict.
func merge(base, mine, fresh []byte, key *policy.Key) []byte {
	if key == nil {
		return mergeLines(base, mine, fresh)
	}
	repeats := repeatsManualRules(base, mine, fresh, *key)

	// In a file with several policies, the lines of another policy may be mistaken for this one's.
	if list, err := policy.ParseAmong("mine", mine); err == nil && len(list) == 1 && !repeats {
		if text := mergeLines(base, mine, fresh); text != nil {
			return text
		}
	}

	// A lost permission or a new selector in a policy that was rewritten by hand is left to its author.
	if onlyAdds := allowsAll(fresh, base, key); !onlyAdds && !repeats {
		return nil
	}
	text, err := policytext.Replace(string(mine), *key, func(document string) (string, error) {
		return policytext.Carry(string(base), string(fresh), document)
	})
	if err != nil {
		return nil
	}
	return []byte(text)
}

// repeatsManualRules reports whether fresh adds a rule that mine has already. The generator keeps manual rules once they
// are active, and merging lines would write them twice.
func repeatsManualRules(base, mine, fresh []byte, key policy.Key) bool {
	old, edited, generated := find(base, key), find(mine, key), find(fresh, key)
	if old == nil || edited == nil || generated == nil {
		return false
	}
	return slices.ContainsFunc(directions, func(d policy.Direction) bool {
		added := policytext.Parts(policytext.Minus(generated.Rules(d), old.Rules(d))...)
		return len(policytext.Minus(added, edited.Rules(d))) < len(added)
	})
}

// mergeLines is a three-way merge. It returns nil on a conflict or if the result is not a valid policy.
func mergeLines(base, mine, fresh []byte) []byte {
	baseLines := lines(base)
	myLines := lines(mine)
	freshLines := lines(fresh)
	inMine := commonLines(baseLines, myLines)
	inFresh := commonLines(baseLines, freshLines)
	if inMine == nil || inFresh == nil {
		return nil
	}
	// The lines that all three versions share divide them into chunks, which are merged separately.
	var out []string
	var baseStart, myStart, freshStart int
	for i, line := range baseLines {
		if inMine[i] < 0 || inFresh[i] < 0 {
			continue
		}
		chunk, ok := mergeChunk(baseLines[baseStart:i], myLines[myStart:inMine[i]], freshLines[freshStart:inFresh[i]])
		if !ok {
			return nil
		}
		out = append(out, chunk...)
		out = append(out, line)
		baseStart = i + 1
		myStart = inMine[i] + 1
		freshStart = inFresh[i] + 1
	}
	last, ok := mergeChunk(baseLines[baseStart:], myLines[myStart:], freshLines[freshStart:])
	if !ok {
		return nil
	}
	text := []byte(strings.Join(append(out, last...), ""))
	if _, err := policy.ParseAmong("merged", text); err != nil {
		return nil
	}
	return text
}

// mergeChunk merges the three versions of a run of lines. It returns false on a conflict.
func mergeChunk(base, mine, fresh []string) ([]string, bool) {
	switch {
	case slices.Equal(mine, base), slices.Equal(mine, fresh):
		return fresh, true
	case slices.Equal(fresh, base):
		return mine, true
	case len(base) == 0: // both added lines
		return slices.Concat(mine, fresh), true
	}
	return nil, false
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
	common := make([][]int32, len(a)+1) // how many lines a[i:] and b[j:] have in common
	common[len(a)] = make([]int32, len(b)+1)
	for i := len(a) - 1; i >= 0; i-- {
		common[i] = make([]int32, len(b)+1)
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			} else {
				common[i][j] = max(common[i+1][j], common[i][j+1])
			}
		}
	}
	out := make([]int, len(a))
	for i, j := 0, 0; i < len(a); {
		switch {
		case j < len(b) && a[i] == b[j]:
			out[i] = j
			i++
			j++
		case j < len(b) && common[i][j+1] > common[i+1][j]:
			j++
		default:
			out[i] = -1
			i++
		}
	}
	return out
}
