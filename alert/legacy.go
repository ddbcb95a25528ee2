package alert

import (
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// This file parses the text of alerts that lack the typed fields: those that releases up to v0.4.0 stored or sent, and the
// advice of any stored or shared alert.

// legacyQuarantineAdvice is [quarantineAdvice] in the alerts of v0.8.0.
const legacyQuarantineAdvice = "a quarantine blocks this until it is lifted; see: bulkhead quarantine"

// legacyRemedy derives the remedy from the advice of an alert with the given ID. Advice without a command is kept as it is.
func legacyRemedy(advice, id string) remedy {
	// Releases up to v0.5.0 suggested the older commands.
	advice = strings.Replace(advice, "bulkhead alerts allow "+id, command.AllowAlert(id).String(), 1)
	advice = strings.Replace(advice, "bulkhead alerts block "+id, command.DenyAlert(id).String(), 1)

	intro, outro, allow := strings.Cut(advice, command.AllowAlert(id).String())
	outro, block := strings.CutPrefix(outro, "; if not: "+command.DenyAlert(id).String())
	return remedy{intro: intro, allow: allow, block: block, outro: outro}
}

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
