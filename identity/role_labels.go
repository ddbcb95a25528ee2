package identity

import (
	"maps"
	"regexp"
	"slices"
)

// These patterns match the labels that operators and release tools commonly set.
var (
	kindKey   = regexp.MustCompile(`(?i)(application|role|component|kind|type)$`)
	roleKey   = regexp.MustCompile(`(?i)(role|state|status|leader|primary|master|active|standby|sealed|initialized|ready|healthy)$`)
	roleValue = regexp.MustCompile(`(?i)^(true|false|yes|no|primary|secondary|master|slave|replica|leader|follower|candidate|` +
		`active|passive|promoted|online|offline|ready|.*standby.*)$`)
	trackKey   = regexp.MustCompile(`(?i)(^|[^a-z])(track|canary|slot|variant|version|revision|template-hash)$`)
	trackValue = regexp.MustCompile(`^(blue|green|canary|stable)$`)
)

// runtimeRole reports whether a label describes a role that moves between pods on failover.
func runtimeRole(key, value string) bool {
	return roleKey.MatchString(key) && roleValue.MatchString(value)
}

// trackLabel reports whether a label distinguishes releases of one application that run side by side.
func trackLabel(key, value string) bool {
	if trackKey.MatchString(key) {
		return true
	}
	return trackValue.MatchString(value) && !slices.Contains(DefaultLabelOrder, key)
}

func sortedKeys(l Labels) []string { return slices.Sorted(maps.Keys(l)) }
