package lint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Kind describes one check. A finding may have a lower severity than its check.
type Kind struct {
	ID       string   `json:"id"`
	Severity Severity `json:"severity"`
	Needs    bool     `json:"needsInventory,omitempty"` // the check is skipped without a view
	Title    string   `json:"title"`
	Why      string   `json:"why"`
	Fix      string   `json:"fix"`
}

const (
	checkSyntax        = "syntax"
	checkDuplicate     = "duplicate"
	checkForeign       = "other-engine"
	checkWorld         = "world-excludes-nodes"
	checkIgnore        = "unknown-check"
	checkNever         = "never-matches"
	checkExcept        = "except-covers-block"
	checkContradiction = "contradiction"
	checkShadowed      = "shadowed"
	checkRedundant     = "redundant"
	checkCollision     = "priority-collision"
	checkOnDeny        = "on-deny-differs"
	checkNothing       = "selects-nothing"
	checkNobody        = "peer-matches-nothing"
	checkNoNamespace   = "namespace-matches-nothing"
	checkTypo          = "label-typo"
	checkDerived       = "derived-label"
	checkHostNetwork   = "host-network-only"
	checkNetwork       = "unknown-network"
	checkService       = "unknown-service"
	checkGroup         = "unknown-address-group"
	checkPortName      = "unknown-port-name"
	checkServicePort   = "service-port"
	checkBlank         = "no-value"
	checkUnused        = "unused-rules"
	checkEmptyEgress   = "empty-egress"
	checkImplicit      = "implicit-ingress-deny"
	checkWide          = "too-wide"
	checkEverybody     = "open-to-everybody"
	checkWholeCluster  = "whole-cluster"
	checkMetadata      = "metadata-open"
	checkOr            = "or-not-and"
	checkStray         = "stray-dash"
	checkDNS           = "dns-forgotten"
	checkDNSDenied     = "dns-denied"
	checkDNSTCP        = "dns-without-tcp"
	checkHostBits      = "host-bits"
	checkPodBlock      = "block-of-pods"
	checkServiceBlock  = "block-of-service"
	checkNodePort      = "node-port-bypass"
	checkTranslated    = "translated-address"
	checkClusterName   = "cluster-dns-name"
	checkNoResolver    = "no-resolver"
	checkMesh          = "mesh-port"
	checkExpired       = "expired"
	checkExpires       = "expires-soon"
	checkIdle          = "idle-rule"
	checkConverted     = "converted"
	checkTooMany       = "too-many-rules"
)

// kinds lists the checks in the order in which they are documented.
var kinds = []Kind{
	{checkSyntax, Error, false, "The file cannot be read", "A file with an error is not applied at all.",
		"Correct the error at the reported position."},
	{checkNever, Error, false, "A selector or rule can never match", "No workload can satisfy the selector, or no connection can match the rule, regardless of what is deployed.",
		"Remove one of the conflicting terms, use a port number for peers without named ports, or use the ICMP version of the block's address family."},
	{checkExcept, Error, false, "The exceptions cover the whole block", "Nothing is left of the ipBlock, so the peer matches nothing.",
		"Remove the exception that is too wide, or the peer."},
	{checkContradiction, Error, false, "The same traffic is allowed and denied", "Two rules with the same priority give opposite verdicts for the same connections.",
		"Remove one of the rules, or give one policy a lower priority number. Until then the denial wins."},
	{checkShadowed, Warning, false, "A rule never takes effect", "Rules with higher precedence decide every connection that it matches.",
		"Remove the rule, raise its precedence, or add a Pass rule to the earlier tier."},
	{checkRedundant, Warning, false, "A rule or item is redundant", "Other rules already give the same verdict for everything that it matches. Across policies this is only a note, because they may be removed independently.",
		"Remove it, unless the rules that cover it may be removed first."},
	{checkCollision, Warning, false, "Policies with the same priority disagree", "The order of cluster-wide policies with the same priority depends on the engine; Bulkhead orders them by name.",
		"Give one of them another priority."},
	{checkOnDeny, Warning, true, "Rejected by one policy, dropped by the other", "A workload has one onDeny behavior per direction. If policies differ, Drop applies.",
		"Set the same onDeny in both, or remove it from one."},
	{checkNothing, Warning, true, "The policy selects no workloads", "No known workload carries these labels, so it protects nothing.",
		"Correct the labels; the message lists the existing services. With an empty selector this is only a note, because a policy may be applied before its workloads exist."},
	{checkNobody, Warning, true, "The peer matches no workloads", "No known workload carries these labels, so the peer admits nothing.",
		"Correct the labels, or add the namespaceSelector to the same list item: a podSelector alone matches only the policy's own namespace."},
	{checkNoNamespace, Warning, true, "No such namespace", "No namespace that has workloads carries these labels.",
		"Correct the labels. A namespace's name is its label kubernetes.io/metadata.name."},
	{checkTypo, Warning, false, "A label that looks mistyped", "No workload has the label, but a similar one is in use. Without an inventory this is only a note, based on the labels in the other policies.",
		"Write the label that is in use. In an exclusion (NotIn) a mistyped value excludes nothing."},
	{checkDerived, Warning, false, "A Kubernetes policy selects by a derived label",
		"Only Policy and GlobalPolicy see the labels that Bulkhead derives. In other kinds the key refers to a label that any pod can set.",
		"Use a Policy, or select a label of the pod template."},
	{checkHostNetwork, Warning, true, "Only workloads on the host's network match", "They share their node's addresses, so a policy cannot distinguish them from the node.",
		"Use `nodes` or `network: node` in the native kind, elsewhere an ipBlock of the nodes' addresses."},
	{checkNetwork, Warning, false, "A network that is not configured", "The peer matches nothing unless the daemon's configuration defines the network.",
		"Correct the name, or add it to networks in the daemon's configuration. This is only a note if that configuration is unavailable."},
	{checkService, Warning, true, "The Service does not exist", "The peer matches nothing until a Service with that name exists.",
		"Correct the Service's name or namespace, or select its workloads by labels."},
	{checkGroup, Warning, false, "An AddressGroup that does not exist", "The peer matches nothing, so an Allow rule opens nothing and a Deny rule blocks nothing.",
		"Correct the name, or add the AddressGroup."},
	{checkPortName, Warning, true, "Unknown port name", "Port names are resolved against the server's container ports. If none has the name, the rule allows nothing.",
		"Write a name and protocol that the containers have, or the port's number."},
	{checkServicePort, Warning, true, "A Service port is used instead of the target port", "Policies match the port on which the workload listens, not the port that its Service exposes.",
		"Write the pods' port."},
	{checkBlank, Warning, false, "A key has no value", "A key without a value counts as omitted, and most omitted keys match everything: an empty port is every port, and a policy without podSelector selects every workload in its namespace.",
		"Set the intended value. To select all workloads, write `podSelector: {}` and omit the other keys."},
	{checkUnused, Warning, false, "Rules for a direction that is missing from policyTypes", "These rules have no effect.",
		"Add the direction to policyTypes, or remove the rules."},
	{checkEmptyEgress, Warning, false, "An empty egress list does not isolate egress", "Without policyTypes an empty list counts as none; all outgoing connections stay allowed.",
		"To deny all egress, write `policyTypes: [Ingress, Egress]`."},
	{checkImplicit, Warning, false, "Egress rules that also deny all ingress", "Without policyTypes every policy isolates ingress; without ingress rules it then denies all of it.",
		"Write `policyTypes: [Egress]`, unless all ingress is to be denied."},
	{checkWide, Warning, false, "Everything is open", "Allowing all peers or the whole internet on every port is rarely necessary.",
		"Name the peers and the ports."},
	{checkEverybody, Note, false, "The port is open to all peers", "A rule without peers, or with an empty list of them, admits every address, inside and outside of the cluster.",
		"Specify the peers unless the port is meant to be public. Rules that only allow DNS are not reported."},
	{checkWholeCluster, Note, false, "Every workload of every namespace", "An empty namespaceSelector selects all namespaces, on every port.",
		"Name the namespaces or the ports."},
	{checkMetadata, Note, false, "The cloud's metadata server is reachable", "A block of all addresses admits 169.254.169.254, which hands out the node's credentials.",
		"Write `except: [169.254.169.254/32]`, or `network: world`, which leaves it out."},
	{checkOr, Note, false, "Two list items are combined with OR", "A namespaceSelector and a podSelector as two items admit more than the pods of these namespaces.",
		"Remove the `- ` before podSelector to select these pods of these namespaces."},
	{checkStray, Warning, false, "One item written as two", "An extra `- ` separates the ports from their peers, or a port from its protocol. The result allows more than intended: the port for all peers, and all ports for the listed peers.",
		"Remove the `- `. If you do want two rules, put them in separate policies."},
	{checkDNS, Warning, false, "DNS is not allowed", "Egress is isolated and no rule allows DNS, so the workload cannot resolve names.",
		"Allow UDP and TCP port 53, or `network: dns` in the native kind. For native policies and in previews this is only a note, because the daemon allows DNS unless allowDNS is false."},
	{checkDNSDenied, Warning, false, "A deny rule blocks DNS", "The rule also denies the cluster's resolvers, so the workload cannot resolve names.",
		"Allow UDP and TCP port 53 to the resolvers in a rule with higher precedence, or remove them from the peers."},
	{checkDNSTCP, Note, false, "DNS is allowed over UDP only", "If a response does not fit in a datagram, the client retries over TCP (RFC 7766).",
		"Add TCP port 53."},
	{checkHostBits, Warning, false, "A CIDR with host bits", "It is read as its network; newer API servers refuse it in new objects.",
		"Write the network, or the single address."},
	{checkPodBlock, Warning, true, "Pods are selected by address", "A pod's address changes with every restart, and its next owner inherits the permission.",
		"Select the pods by labels."},
	{checkServiceBlock, Warning, true, "A Service's address as an ipBlock", "Connections to a Service are evaluated against its backends and target ports, so the block allows nothing.",
		"Select the backends by labels. If they are not pods, like the API server, use their own addresses and port."},
	{checkNodePort, Warning, true, "A Deny can be bypassed at a port of another node", "A connection to a node port or host port of another node is evaluated against that node, not against the pod behind it.",
		"Also deny `remoteNodes: {}` on that port, or restrict the ingress of the pods."},
	{checkTranslated, Warning, false, "A rule names GKE's metadata proxy", "Bulkhead filters in the pod, before the node redirects 169.254.169.254:80 to 169.254.169.252:988.",
		"Add a rule for 169.254.169.254/32, or `network: metadata`, on TCP port 80."},
	{checkClusterName, Note, false, "A cluster name as a DNS peer", "Selecting a Service by name or labels is more reliable, because it does not depend on DNS queries.",
		"Write `service: {name: NAME, namespace: NAMESPACE}`."},
	{checkNoResolver, Note, true, "DNS names without a known resolver", "A name's addresses are allowed when a known resolver returns them, but the inventory contains no resolver.",
		"Add the resolver's Service (kube-system/kube-dns) to the inventory. On a node, set resolvers in the daemon's configuration."},
	{checkMesh, Warning, true, "The mesh's tunnel port is closed", "In an ambient mesh connections arrive on TCP 15008; a policy that allows only other ports blocks them.",
		"Allow TCP 15008 from the mesh's members; the connection inside the tunnel is evaluated in the workload's own namespace."},
	{checkExpired, Warning, false, "An expired rule", "The rule no longer has any effect.",
		"Remove it, or give it a later date."},
	{checkExpires, Note, false, "A rule expires soon", "The rule stops applying on that date.",
		"Extend the expiry if the rule is still needed. This is reported two weeks in advance."},
	{checkIdle, Note, false, "An unused rule", "Unused permissions only benefit an attacker. This check needs the rule counters of a running daemon.",
		"Remove it, or give it an expiry if it is for something rare. `bulkhead policy lint --used` reports rules that no connection has used for 30 days (--idle)."},
	{checkConverted, Note, false, "Read as another kind", "An older kind was converted to the current one.",
		"Run `bulkhead policy convert --to clusternetworkpolicy`."},
	{checkWorld, Warning, true, "Recorded traffic to a node relies on network: world", "Allowing egress to the world does not open nodes or the API server, so this traffic is denied. The check needs --flows.",
		"Add a rule with `apiServer: true` or `nodes: {}` and the port."},
	{checkDuplicate, Warning, false, "A policy is defined twice", "Both copies are identical, so one is ignored. `bulkhead policy apply` rejects duplicates.",
		"Remove one copy."},
	{checkForeign, Note, false, "A policy of another engine", "Bulkhead neither checks nor enforces it.",
		"Run `bulkhead policy convert -f policies/` on Cilium and Calico policies."},
	{checkIgnore, Warning, false, "An unknown check is ignored", "The annotation " + IgnoreAnnotation + " names a check that does not exist, so it silences nothing.",
		"Correct or remove the name."},
	{checkTooMany, Note, false, "Too many rules to compare", "The comparison limit was reached, so some rules were not compared with the others.",
		"Lint one namespace at a time. At most five million pairs of rules are compared."},
}

// Checks lists all checks.
func Checks() []Kind { return slices.Clone(kinds) }

func checkOf(id string) Kind {
	i := slices.IndexFunc(kinds, func(k Kind) bool { return k.ID == id })
	if i < 0 {
		panic("lint: check " + id + " is not in the list of kinds")
	}
	return kinds[i]
}

func checkNames() []string {
	out := make([]string, len(kinds))
	for i, k := range kinds {
		out[i] = k.ID
	}
	return out
}

// didYouMean returns a suggestion such as `; did you mean "web"?` if a known word is similar to word, or else "".
func didYouMean(word string, known []string) string {
	if near := policy.Nearest(word, known); near != "" && near != word {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

// Syntax converts a parser's error in a file to a finding at the same position.
func Syntax(file string, err error) Finding {
	f := Finding{Check: checkSyntax, Severity: Error, File: file, Message: err.Error()}
	var at *manifest.FileError
	if !errors.As(err, &at) {
		at = legacyPosition(file, err)
	}
	if at != nil && at.File == file {
		f.Line = at.Line
		f.Column = max(at.Column, 1)
		f.Message = at.Err.Error()
	}
	return f
}
