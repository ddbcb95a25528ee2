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
