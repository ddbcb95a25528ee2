// Package migrate converts Cilium and Calico policies to native ones and reports every difference in meaning.
//
// [Converter.Add] reads files and [Converter.Convert] returns one [Result] per object. Unknown fields are
// never ignored. An unsupported condition is approximated so that the output allows less, unless
// [Options] permit the opposite. The semantics are those of each engine's default configuration.
package migrate

import (
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Options configure a [Converter].
type Options struct {
	// AllowLooser approximates unsupported conditions by allowing more. The default is to allow less.
	AllowLooser bool
	// Ingress lists the pods that replace Cilium's ingress entity.
	Ingress []policy.Peer
	// Reserved lists policies whose names the output must not use.
	Reserved []policy.Key
	// Inventory has the pods, Services and nodes of the input. It may be nil.
	Inventory *identity.View
}

// Converter converts a set of objects together, because they refer to each other and share one order.
type Converter struct {
	options Options
	objects []*object            // to convert
	context map[string][]*object // objects that policies refer to, by kind
	groups  []*group
	names   map[policy.Key]bool
	order   order
	lookups []lookupList
}

// New returns a Converter without objects.
func New(options Options) *Converter {
	c := &Converter{options: options, context: map[string][]*object{}, names: map[policy.Key]bool{}, order: order{}}
	for _, key := range options.Reserved {
		c.names[key] = true
	}
	return c
}

// IsForeign reports whether a kind is a network policy or address group that Bulkhead does not read directly.
func IsForeign(group, kind string) bool {
	if isGroup(group, kind) || isMistyped(group, kind) {
		return true
	}
	return strings.HasSuffix(kind, "NetworkPolicy") && strings.Contains(group, ".") && !policy.IsPolicy(group+"/v1", kind)
}

// convertedKinds are the kinds of Cilium and Calico that have a conversion.
var convertedKinds = []string{
	"CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy", "CiliumCIDRGroup",
	"NetworkPolicy", "GlobalNetworkPolicy", "NetworkSet", "GlobalNetworkSet",
}

// isMistyped reports whether a kind of Cilium or Calico is a typo. Skipping it would silently omit a policy.
func isMistyped(group, kind string) bool {
	if group != "cilium.io" && !isCalico(group) || slices.Contains(convertedKinds, kind) {
		return false
	}
	nonASCII := strings.ContainsFunc(kind, func(r rune) bool { return r > unicode.MaxASCII })
	return nonASCII || policy.Nearest(kind, convertedKinds) != ""
}

// Reads reports whether a kind of another engine is converted, or describes the cluster to the converter.
func Reads(group, kind string) bool {
	describesCluster := isCalico(group) && (kind == "HostEndpoint" || kind == "IPPool")
	return describesCluster || IsForeign(group, kind)
}

func isCalico(group string) bool {
	return group == "projectcalico.org" || group == calicoCRDGroup
}

// isGroup reports whether a kind of an API group is a named set of addresses.
func isGroup(group, kind string) bool {
	if isCalico(group) {
		return kind == "NetworkSet" || kind == "GlobalNetworkSet"
	}
	return group == "cilium.io" && kind == "CiliumCIDRGroup"
}

// Convert returns a result for each foreign object that was added, in input order. Call it once.
func (c *Converter) Convert() []Result {
	var cilium, calico []*object
	for _, o := range c.withoutDuplicates() {
		switch {
		case isGroup(o.group, o.Kind):
			c.convertGroup(o)
		case o.group == "cilium.io" && (o.Kind == "CiliumNetworkPolicy" || o.Kind == "CiliumClusterwideNetworkPolicy"):
			cilium = append(cilium, o)
		case isCalico(o.group) && (o.Kind == "NetworkPolicy" || o.Kind == "GlobalNetworkPolicy"):
			calico = append(calico, o)
		default:
			o.root.get("kind").report(NotConvertible, "%s of %s is not supported", o.Kind, o.group)
		}
	}
	for _, o := range cilium {
		c.convertCilium(o)
	}
	c.emitLookups()
	for _, o := range cilium {
		c.finish(o)
	}
	slices.SortStableFunc(calico, compareCalico)
	for _, o := range calico {
		c.convertCalico(o)
	}
	reportTies(calico)
	for _, o := range calico {
		c.finish(o)
	}
	c.reportNodePorts(calico)
	results := make([]Result, len(c.objects))
	for i, o := range c.objects {
		o.comment()
		results[i] = o.Result
	}
	return results
}

// withoutDuplicates returns the first valid object of each name, and reports the others.
func (c *Converter) withoutDuplicates() []*object {
	var out []*object
	seen := map[policy.Key]*object{}
	for _, o := range c.objects {
		first := seen[o.Key()]
		same := func(field string) bool {
			return reflect.DeepEqual(first.root.get(field).plain(), o.root.get(field).plain())
		}
		switch {
		case o.Status == Invalid: // decode has reported why
		case first == nil:
			seen[o.Key()] = o
			out = append(out, o)
		case same("spec") && same("specs"):
			o.root.report(Exact, "repeats the object at %s, which is converted instead", first.Source)
		default:
			o.root.invalid("defined differently at %s; convert one cluster at a time, and set metadata.namespace", first.Source)
		}
	}
	return out
}
