package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Kind is one check: what it finds, why that matters, what to do, and how severe it is unless the case is milder.
type Kind struct {
	ID       string   `json:"id"`
	Severity Severity `json:"severity"`
	Needs    bool     `json:"needsInventory,omitempty"` // it says nothing without a view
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
	checkClusterName   = "cluster-dns-name"
	checkNoResolver    = "no-resolver"
	checkMesh          = "mesh-port"
	checkExpired       = "expired"
	checkExpires       = "expires-soon"
	checkIdle          = "idle-rule"
	checkConverted     = "converted"
	checkTooMany       = "too-many-rules"
)

// kinds in the order of the documentation.
var kinds = []Kind{
	{checkSyntax, Error, false, "The file cannot be read", "Nothing of a file with a mistake is applied.",
		"Correct the place that the message names; it often suggests the word that was meant."},
	{checkNever, Error, false, "It can never match", "No workload can fulfil the selector, or no connection the rule, whatever is deployed.",
		"Keep one of the terms that exclude each other, write the port's number where peers have no named ports, or use the ICMP of the block's address family."},
	{checkExcept, Error, false, "The exceptions cover the whole block", "Nothing is left of the ipBlock, so the peer is nobody.",
		"Remove the exception that is too wide, or the peer."},
	{checkContradiction, Error, false, "Allowed and denied alike", "Two rules say opposite things of the same connections at the same priority; only one of them can be meant.",
		"Remove one of the rules, or give one policy a lower priority number. Until then the denial wins."},
	{checkShadowed, Warning, false, "A rule that never decides", "Rules that are asked earlier decide everything that it matches.",
		"Remove the rule, have it asked earlier, or have the earlier tier pass its connections on."},
	{checkRedundant, Warning, false, "A rule or item that adds nothing", "Everything that it matches is allowed or denied by others in the same way. Between policies it is a note, since they may come and go apart.",
		"Remove it, unless the rules that cover it may go first."},
	{checkCollision, Warning, false, "The same priority, different answers", "Which of two cluster-wide policies of the same priority is asked first is left to the engine; here their names decide.",
		"Give one of them another priority."},
	{checkOnDeny, Warning, true, "Rejected by one policy, dropped by the other", "Denials of one direction of a workload are told in one manner; where policies differ, Drop holds.",
		"Say the same onDeny in both, or leave it out of one."},
	{checkNothing, Warning, true, "The policy selects nobody", "No known workload carries these labels, so it protects nothing.",
		"Correct the labels; the message lists the services that are there. It is a note where the selector is empty, since a policy may be there before its workloads."},
	{checkNobody, Warning, true, "The peer is nobody", "No known workload carries these labels, so the peer admits nothing.",
		"Correct the labels, or add the namespaceSelector to the same list item: a podSelector alone is about the policy's own namespace."},
	{checkNoNamespace, Warning, true, "No such namespace", "No namespace that has workloads carries these labels.",
		"Correct the labels. A namespace's name is its label kubernetes.io/metadata.name."},
	{checkTypo, Warning, false, "A label that looks mistyped", "Nobody carries the label, but one that is spelled nearly the same is in use. Without an inventory it is a note, from the labels of the other policies.",
		"Write the label that is in use. In an exclusion (NotIn) a mistyped value excludes nobody."},
	{checkHostNetwork, Warning, true, "Only workloads on the host's network match", "They share their node's addresses; no policy can tell them from the node.",
		"Use `nodes` or `network: node` in the native kind, elsewhere an ipBlock of the nodes' addresses."},
	{checkNetwork, Warning, false, "A network that is not configured", "The peer is nobody where the name is not in the daemon's configuration.",
		"Correct the name, or add it to networks in the daemon's configuration. It is a note where that configuration is not known."},
	{checkService, Warning, true, "A Service that is not there", "The peer is nobody until there is a Service of that name.",
		"Correct the Service's name or namespace, or select its workloads by labels."},
	{checkGroup, Warning, false, "An AddressGroup that does not exist", "The peer matches nothing, so an Allow rule opens nothing and a Deny rule blocks nothing.",
		"Correct the name, or add the AddressGroup."},
	{checkPortName, Warning, true, "A port name nobody has", "A name is looked up at the server's container ports; where none has it, the rule opens nothing.",
		"Write a name and protocol that the containers have, or the port's number."},
	{checkServicePort, Warning, true, "A Service's port in the place of the pods' port", "Policies are about the port on which the workload listens, not the one that its Service shows.",
		"Write the pods' port."},
	{checkBlank, Warning, false, "A value that is not written", "A key with nothing behind it counts as left out, and most keys that are left out limit nothing: an empty port is every port. Without a podSelector the policy is about every workload of its namespace.",
		"Write what is meant. For everybody, write `podSelector: {}` and leave out the other keys."},
	{checkUnused, Warning, false, "Rules of a direction that policyTypes leaves out", "They do nothing.",
		"Add the direction to policyTypes, or remove the rules."},
	{checkEmptyEgress, Warning, false, "An empty egress list does not isolate egress", "Without policyTypes an empty list counts as none; all outgoing connections stay allowed.",
		"To deny all egress, write `policyTypes: [Ingress, Egress]`."},
	{checkImplicit, Warning, false, "Egress rules that also deny all ingress", "Without policyTypes every policy isolates ingress; without ingress rules it then denies all of it.",
		"Write `policyTypes: [Egress]`, unless all ingress is to be denied."},
	{checkWide, Warning, false, "Everything is open", "Everybody or the whole world on every port is hardly ever what is needed.",
		"Name the peers and the ports."},
	{checkEverybody, Note, false, "Everybody may use the port", "A rule without peers, or with an empty list of them, admits every address, inside and outside of the cluster.",
		"Name the peers, unless everybody is meant. Rules for DNS alone are not reported."},
	{checkWholeCluster, Note, false, "Every workload of every namespace", "An empty namespaceSelector selects all namespaces, on every port.",
		"Name the namespaces or the ports."},
	{checkMetadata, Note, false, "The cloud's metadata server is in reach", "A block of all addresses admits 169.254.169.254, which hands out the node's credentials.",
		"Write `except: [169.254.169.254/32]`, or `network: world`, which leaves it out."},
	{checkOr, Note, false, "Two list items are either-or", "A namespaceSelector and a podSelector as two items admit more than the pods of these namespaces.",
		"Remove the `- ` before podSelector to select these pods of these namespaces."},
	{checkStray, Warning, false, "One item written as two", "A `- ` too many parts the ports from their peers, or a port from its protocol. Each item alone opens more: the port to everybody, every port to the peers.",
		"Remove the `- `. Where two rules are meant, put them into policies of their own."},
	{checkDNS, Warning, false, "DNS is forgotten", "Egress is isolated and nothing lets the workload ask for names, so every peer that it calls by name is lost.",
		"Allow UDP and TCP port 53, or `network: dns` in the native kind. There, and where a daemon previews a change, it is a note, since the daemon allows DNS unless allowDNS is false."},
	{checkDNSDenied, Warning, false, "A denial stops DNS", "The cluster's resolvers are among those whom the rule denies, so every peer that the workload calls by name is lost.",
		"Allow UDP and TCP port 53 to the resolvers in a rule that is asked first, or take them out of the peers."},
	{checkDNSTCP, Note, false, "DNS by UDP only", "Answers that do not fit into a datagram are asked for again by TCP (RFC 7766).",
		"Add TCP port 53."},
	{checkHostBits, Warning, false, "A CIDR with host bits", "It is read as its network; newer API servers refuse it in new objects.",
		"Write the network, or the single address."},
	{checkPodBlock, Warning, true, "Pods by their addresses", "A pod's address changes with every restart, and its next owner inherits the permission.",
		"Select the pods by labels."},
	{checkServiceBlock, Warning, true, "A Service's address as an ipBlock", "Connections to it are judged by the workloads behind the Service, at their own ports, so the block opens nothing.",
		"Select these workloads by labels. Where they are no pods, as the API server, write their own addresses and port."},
	{checkClusterName, Note, false, "A cluster name as a DNS peer", "Names of Services are better selected by service or labels, which do not depend on what was asked.",
		"Write `service: {name: NAME, namespace: NAMESPACE}`."},
	{checkNoResolver, Note, true, "DNS names without a known resolver", "A name opens its addresses when a known resolver answers; the inventory holds none.",
		"Add the resolver's Service (kube-system/kube-dns) to the inventory. On a node, resolvers in the daemon's configuration names them."},
	{checkMesh, Warning, true, "The mesh's tunnel port is closed", "In an ambient mesh connections arrive on TCP 15008; a policy with other ports only cuts them.",
		"Allow TCP 15008 from the mesh's members; the connection inside the tunnel is judged in the workload's own namespace."},
	{checkExpired, Warning, false, "An expired rule", "It means nothing any more.",
		"Remove it, or give it a later date."},
	{checkExpires, Note, false, "A rule that soon ends", "What it allows or denies changes by itself on that day.",
		"Give it a later date if it is still needed. It is reported two weeks before."},
	{checkIdle, Note, false, "A rule that nothing uses", "Permissions that nobody needs are only of use to an attacker. It is known where a daemon that counts is asked.",
		"Remove it, or give it an expiry if it is for something rare. `bulkhead policy lint --used` reports rules that no connection of the node has used for 30 days (--idle)."},
	{checkConverted, Note, false, "Read as another kind", "An older kind was brought to the present one.",
		"Run `bulkhead policy convert --to clusternetworkpolicy`."},
	{checkWorld, Warning, true, "Recorded traffic to a node relies on network: world", "Allowing egress to the world does not open nodes or the API server, so this traffic is denied. The check needs --flows.",
		"Add a rule with `apiServer: true` or `nodes: {}` and the port."},
	{checkDuplicate, Warning, false, "A policy is defined twice", "Both copies are identical, so one is ignored. `bulkhead policy apply` rejects duplicates.",
		"Remove one copy."},
	{checkForeign, Note, false, "A policy of another engine", "Bulkhead neither checks nor enforces it.",
		"Run `bulkhead policy convert` on Cilium and Calico policies."},
	{checkIgnore, Warning, false, "An unknown check is ignored", "The annotation " + IgnoreAnnotation + " names a check that does not exist, so it silences nothing.",
		"Correct or remove the name."},
	{checkTooMany, Note, false, "Too many rules to compare", "The work is bounded; some rules were not held against the others.",
		"Lint one namespace at a time. At most five million pairs of rules are compared."},
}

// Checks lists everything that can be found.
func Checks() []Kind { return slices.Clone(kinds) }

func find(id string) (Kind, bool) {
	i := slices.IndexFunc(kinds, func(k Kind) bool { return k.ID == id })
	if i < 0 {
		return Kind{}, false
	}
	return kinds[i], true
}

func checkOf(id string) Kind {
	k, ok := find(id)
	if !ok {
		panic("lint: check " + id + " is not in the list of kinds")
	}
	return k
}

func checkNames() []string {
	out := make([]string, len(kinds))
	for i, k := range kinds {
		out[i] = k.ID
	}
	return out
}

// didYouMean gives `; did you mean "web"?` where one of the known words is near.
func didYouMean(word string, known []string) string {
	if near := policy.Nearest(word, known); near != "" && near != word {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

// syntaxPlace is where a message about a file begins to say what is wrong.
var syntaxPlace = regexp.MustCompile(`^(\d+)(?::(\d+))?: `)

// Syntax is the finding for what a reader said of a file: "name:line:column: what", or without column.
func Syntax(file string, err error) Finding {
	f := Finding{Check: checkSyntax, Severity: Error, File: file, Message: err.Error()}
	text, ok := strings.CutPrefix(err.Error(), file+":")
	if m := syntaxPlace.FindStringSubmatch(text); ok && m != nil {
		f.Line, _ = strconv.Atoi(m[1])
		f.Column, _ = strconv.Atoi(m[2])
		f.Column, f.Message = max(f.Column, 1), text[len(m[0]):]
	}
	return f
}
