package policy

import "strings"

// ShadowSuffix marks a shadow policy named NAME.shadow as the replacement for the policy NAME. It lets both exist where
// names must be unique, as in the Kubernetes API.
const ShadowSuffix = ".shadow"

// replaces returns the key of the policy that a shadow is to replace, if its name has ShadowSuffix. Address groups are
// excluded, because other policies refer to them by name.
func (p *Policy) replaces() (Key, bool) {
	key := p.Key()
	var ok bool
	key.Name, ok = strings.CutSuffix(key.Name, ShadowSuffix)
	return key, ok && p.Kind != KindAddressGroup
}
