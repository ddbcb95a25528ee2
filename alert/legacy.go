package alert

import "strings"

// This file parses the text of alerts that releases up to v0.4.0 stored or sent, which lack the typed fields.

// legacyViolated derives [Alert.Violated] from texts such as "policy shop/db" and "rule shop/db ingress[0]".
func legacyViolated(breaks string) string {
	words := strings.Fields(breaks)
	if len(words) < 2 {
		return ""
	}
	return strings.TrimSuffix(words[1], ",")
}

// legacyFix derives [Alert.Fix] from advice such as "if this is expected, add to ingress of policy shop/db: …".
func legacyFix(advice string) string {
	fix, found := strings.CutPrefix(advice, "if this is expected, ")
	if found && (strings.HasPrefix(fix, "add") || strings.HasPrefix(fix, "allow")) {
		return fix
	}
	return ""
}

// legacyChange derives [Edge.Change] from [Edge.Until].
func legacyChange(until string) string {
	change, _, _ := strings.Cut(until, ToUndo)
	return change
}
