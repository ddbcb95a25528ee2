package flow

import "slices"

// This file parses text that has no typed form in stored, exported and shared edges.

// waivers lists all values, including the zero value.
var waivers = []Waiver{"", ByAlertMode, ByLearnMode, BySwitch, ByMissingRules, ByTemporaryRule, ByOneOff}

// legacyHold derives a hold from its reason. The hold may stem from another waiver than the edge's latest, such as one that
// another node reported. Rewording [Waiver.Reason] would make stored holds count as suspicious.
func legacyHold(reason string) Hold {
	onlyWaived := slices.ContainsFunc(waivers, func(w Waiver) bool { return w.Reason() == reason })
	return Hold{Reason: reason, OnlyWaived: onlyWaived}
}
