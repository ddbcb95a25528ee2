package command

import (
	"strconv"
	"strings"
)

const (
	// firstLongChange is the lowest number that has a short form. Such numbers are those of the kubectl plugin's journals,
	// which keep short forms unique. Nothing could do so for the numbers that each daemon gives to the edits of other tools.
	firstLongChange = 1_000_000_000_000

	shortDigits = 5
)

// ChangeName returns the number of a change as text shows it. A long number becomes a zero and its last five digits. The
// zero distinguishes it from the number of a generation.
func ChangeName(number uint64) string {
	digits := strconv.FormatUint(number, 10)
	if number < firstLongChange {
		return digits
	}
	return "0" + digits[len(digits)-shortDigits:]
}

// IsShortChange reports whether a text is the short form of a number. Only the journals can tell of which.
func IsShortChange(text string) bool {
	_, err := strconv.ParseUint(text, 10, 64)
	return err == nil && len(text) == 1+shortDigits && strings.HasPrefix(text, "0")
}
