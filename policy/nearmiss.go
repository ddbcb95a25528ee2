package policy

import (
	"fmt"
	"strings"
)

// didYouMean returns a suffix such as `; did you mean "podSelector"?` if a known word is similar.
func didYouMean(word string, known []string) string {
	best := Nearest(word, known)
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", best)
}

// Nearest returns the known word that word is most likely a typo of, or "". It ignores case.
func Nearest(word string, known []string) string {
	best := ""
	distance := 4 // a suggestion must be closer than this
	for _, k := range known {
		if gap := len(word) - len(k); gap >= distance || -gap >= distance {
			continue // the lengths alone differ too much
		}
		d := editDistance(strings.ToLower(word), strings.ToLower(k))
		if d < distance && d <= max(1, len(k)/3) {
			best = k
			distance = d
		}
	}
	return best
}

// editDistance returns the optimal string alignment distance. Words that are longer than any field name count as
// distant.
func editDistance(a, b string) int {
	const maxLength = 40
	if len(a) > maxLength || len(b) > maxLength {
		return maxLength
	}
	var rows [maxLength + 1][maxLength + 1]int // the distance between a[:i] and b[:j]
	for i := 0; i <= len(a); i++ {
		for j := 0; j <= len(b); j++ {
			if i == 0 || j == 0 {
				rows[i][j] = i + j
				continue
			}
			cost := rows[i-1][j-1]
			if a[i-1] != b[j-1] {
				cost++
			}
			rows[i][j] = min(cost, rows[i-1][j]+1, rows[i][j-1]+1)
			swapped := i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]
			if swapped {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(a)][len(b)]
}

// list joins words as in "A, B or C".
func list(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}
