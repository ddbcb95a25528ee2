package policyhistory

import "strings"

// This file parses the text that releases up to v0.4.0 stored, which lack the typed fields.

// legacyRequested derives [Generation.Requested], which releases up to v0.5.0 did not store.
func legacyRequested(g *Generation) bool {
	return g.UID != nil && !strings.HasPrefix(g.Cause, CauseDeclined)
}

// legacyReverts derives [Generation.Reverts] from the cause.
func legacyReverts(cause string) bool {
	return strings.HasPrefix(cause, "rollback") || strings.HasPrefix(cause, "not wanted") || strings.HasPrefix(cause, "not confirmed")
}
