package alert

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The sentences of an alert are printed as they are, so they have the names and terms of its platform.

// name returns the most specific name of a party: its workload, its outside address, or its service.
func (p Party) name() string {
	switch {
	case p.Workload != "" && p.DisplayName != "": // a container has the name that its engine shows
		return path.Base(p.Workload)
	case p.Workload != "":
		return p.Workload
	case p.Service == "world" && p.Addr.IsValid():
		return p.Addr.String()
	}
	return p.service()
}

// service returns the display name of the party's service.
func (p Party) service() string { return cmp.Or(p.DisplayName, p.Service) }

// reservedNames have a meaning of their own as an argument of a command.
var reservedNames = []string{
	policy.NetworkNode, policy.NetworkDNS, policy.NetworkWorld, identity.MetadataNetwork, identity.APIServerName,
	directory.Host, "internet", "from", "source", "change",
}

// displayName returns [Party.DisplayName] for a workload.
func displayName(w *identity.Workload) string {
	if name := directory.ServiceName(w); name != w.Service.String() {
		return name
	}

	name := w.Service.Name
	isContainer := w.Service.Namespace == policy.DefaultNamespace && w.Labels[directory.ContainerLabel] != ""
	if !isContainer || slices.Contains(reservedNames, name) || strings.ContainsAny(name, ".:") {
		return ""
	}
	return name
}

// show returns the display name of the alert's client or server, and any other name unchanged.
func (a *Alert) show(end string) string {
	switch end {
	case policy.NetworkNode:
		return a.choose(end, directory.Host)
	case a.Client.Service:
		return a.Client.service()
	case a.Server.Service:
		return a.Server.service()
	}
	return end
}

// isAboutContainers reports whether an end of the alert is a container of an engine.
func (a *Alert) isAboutContainers() bool {
	return a.Client.DisplayName != "" || a.Server.DisplayName != ""
}

// choose returns the phrase that fits the platform.
func (a *Alert) choose(forPods, forContainers string) string {
	if a.isAboutContainers() {
		return forContainers
	}
	return forPods
}

// policyName returns the name of a policy, or of one of its rules, without the namespace that all containers share.
func (a *Alert) policyName(stored string) string {
	return a.choose(stored, strings.TrimPrefix(stored, policy.DefaultNamespace+"/"))
}

// denialCause explains why one end denies a connection. The explanation of package policy has stored names.
func (a *Alert) denialCause(dir policy.Direction, side policy.SideDecision) string {
	switch {
	case !a.isAboutContainers() || side.LookupDenied:
		return side.Reason
	case side.Rule != "":
		return "the rule " + a.policyName(side.Rule) + " denies it"
	}

	var policies []string
	for _, name := range side.Policies {
		policies = append(policies, a.policyName(name))
	}
	isolated := a.Server
	if dir == policy.Egress {
		isolated = a.Client
	}
	cause := fmt.Sprintf("%s of %s is isolated by %s, and no rule allows it", dir, isolated.name(), count.List(policies, maxNamed))
	if side.Nearest != "" {
		cause += "; the nearest rule is " + a.policyName(side.Nearest)
	}
	return cause
}
