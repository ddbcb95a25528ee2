package history

import "strings"

// This file parses the text that releases up to v0.4.0 stored, which lack the typed fields.

// legacyReverts derives [Generation.Reverts] from the cause.
func legacyReverts(cause string) bool {
	return strings.HasPrefix(cause, "rollback") || strings.HasPrefix(cause, "not wanted") || strings.HasPrefix(cause, "not confirmed")
}
