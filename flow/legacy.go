package flow

import "slices"

// This file parses text that has no typed form in stored, exported and shared edges.

// waivers lists all values, including the zero value.
var waivers = []Waiver{"", ByAlertMode, ByLearnMode, BySwitch, ByMissingRules, ByTemporaryRule, ByOneOff}

// legacyHold derives a hold from the text of its reason. It compares the text with that of every waiver, because the hold
// need not stem from the edge's latest waiver; another node may have reported a different one. If [Waiver.Reason] were
// reworded, stored holds would match no waiver and would count as suspicious.
func legacyHold(reason string) Hold {
	onlyWaived := slices.ContainsFunc(waivers, func(w Waiver) bool { return w.Reason() == reason })
	return Hold{Reason: reason, OnlyWaived: onlyWaived}
}
