package apirow

import "github.com/bulkhead-firewall/bulkhead/api"

// OtherEngineText explains that Bulkhead's modes do not affect another policy engine.
func OtherEngineText(e api.OtherEngine) string {
	text := e.Name + " also enforces NetworkPolicies"
	if e.Assumed {
		text += ", unless it is configured not to"
	}
	return text + "; Bulkhead's modes and emergency switch do not affect it"
}

// OtherEngineRemedy explains how to open the traffic that another engine denies.
func OtherEngineRemedy(e api.OtherEngine) string {
	text := "to open traffic, delete or widen the NetworkPolicies (kubectl get networkpolicies -A), or turn off its enforcement"
	if e.Disable != "" {
		text += ": " + e.Disable
	}
	return text
}
