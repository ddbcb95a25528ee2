package schema

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/jsonschema-go/jsonschema"
	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// crdDir holds the CustomResourceDefinitions that the Helm chart installs.
const crdDir = "../../deploy/helm/bulkhead/files/"

const crdHead = `# A native kind in a Kubernetes API. Generated from the types of package policy, as the JSON
# Schema is: go test ./policy/schema -update
`

// node is a YAML mapping in a CustomResourceDefinition.
type node = map[string]any

// celRule is an item of x-kubernetes-validations.
type celRule struct{ rule, message string }

// celRules holds the constraints that a structural schema cannot express, by definition name.
var celRules = map[string][]celRule{
	"port": {
		{`!has(self.endPort) || has(self.port) && type(self.port) == int && self.port <= self.endPort`,
			"endPort needs a number in port that is not above it"},
		{`!has(self.port) || type(self.port) != int || (has(self.protocol) && (type(self.protocol) == int ? self.protocol == 1 || self.protocol == 58 : self.protocol.startsWith('ICMP')) ? self.port <= 255 : self.port >= 1)`,
			"port is 1 to 65535; the type of ICMP and ICMPv6 is 0 to 255"},
	},
	"labelSelectorRequirement": {
		{`(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)`,
			"In and NotIn need values, Exists and DoesNotExist have none"},
	},
}

// listBounds limits the length of lists. The API server estimates the cost of CEL rules from these
// limits, and rejects rules on unlimited lists.
var listBounds = map[string]int{"ingress": 1000, "egress": 1000, "ports": 500}

// The CustomResourceDefinitions match the Go types.
func TestDefinition(t *testing.T) {
	g := &generator{comments: fieldComments(t), definitions: map[string]*jsonschema.Schema{}}
	for _, kind := range nativeKinds {
		g.checkDefinition(t, kind)
	}
	for name := range celRules {
		if g.definitions[name] == nil {
			t.Errorf("CEL rules of %s, which is no definition", name)
		}
	}
}

func (g *generator) checkDefinition(t *testing.T, kind nativeKind) {
	crdFile, root := crdDir+kind.crdFile, g.object(policy.DocumentType(kind.name))
	text, err := yaml.Marshal(g.definition(kind, root))
	if err != nil {
		t.Fatal(err)
	}
	want := crdHead + string(text)
	if *update {
		if err := os.WriteFile(crdFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(crdFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("%s is outdated; run: go test ./policy/schema -update\n%s", crdFile, diff)
	}
}

// definition returns the whole CustomResourceDefinition. The API server itself validates
// apiVersion, kind and metadata.
func (g *generator) definition(kind nativeKind, root *jsonschema.Schema) node {
	group, version, _ := strings.Cut(policy.NativeVersion, "/")
	column := func(name, kind, path, about string) node {
		return node{"name": name, "type": kind, "jsonPath": path, "description": about}
	}
	columns := []node{
		column("Mode", text, ".spec.mode", "enforce or shadow"),
		column("Priority", integer, ".spec.priority", "lower numbers are evaluated first"),
		column("Accepted", text, `.status.conditions[?(@.type=="Accepted")].status`, "whether the object is valid"),
		column("Active", integer, ".status.activeNodes", "nodes on which this version is active"),
		column("Nodes", integer, ".status.nodes", "nodes of the cluster"),
	}
	spec := g.structural(root.Properties["spec"])
	if kind.name == policy.KindAddressGroup {
		columns = columns[2:]
	} else {
		columns = append(columns,
			column("Enforced", text, `.status.conditions[?(@.type=="Enforced")].status`, "whether all selected services are in mode enforce"),
			column("Reason", text, `.status.conditions[?(@.type=="Enforced")].reason`, "why it is enforced or not"),
			column("Would-Deny", integer, ".status.shadow.wouldDeny", "connections that a shadow would deny"))
	}
	columns = append(columns, column("Age", "date", ".metadata.creationTimestamp", "time since its creation"))
	return node{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
		"metadata": node{"name": kind.plural + "." + group},
		"spec": node{
			"group": group, "scope": kind.scope,
			"names": node{"kind": kind.name, "listKind": kind.name + "List", "plural": kind.plural, "singular": strings.ToLower(kind.name),
				"shortNames": []string{kind.short}, "categories": []string{"bulkhead"}},
			"versions": []node{{
				"name": version, "served": true, "storage": true,
				"subresources":             node{"status": node{}},
				"additionalPrinterColumns": columns,
				"schema": node{"openAPIV3Schema": node{
					"type": "object", "description": root.Description, "required": []string{"spec"},
					"properties": node{"apiVersion": node{"type": text}, "kind": node{"type": text}, "metadata": node{"type": "object"},
						"spec": spec, "status": statusSchema()},
				}},
			}},
		},
	}
}

// atomicFields are the objects that may be empty. Server-side apply must replace them as a whole, because it turns a
// merged object that loses its last field into null, which is invalid.
var atomicFields = []string{"podSelector", "namespaceSelector", "lookups"}

// structural converts a schema to the form that the API server requires: without references, and
// with CEL for constraints on several fields.
func (g *generator) structural(s *jsonschema.Schema) node {
	if len(s.AllOf) == 1 { // a reference with its own description
		out := g.structural(s.AllOf[0])
		out["description"] = s.Description
		return out
	}
	if name, ok := strings.CutPrefix(s.Ref, "#/definitions/"); ok {
		d := g.definitions[name]
		out := g.structural(d)
		set(out, "oneOf", d.OneOf, d.OneOf != nil)
		set(out, "not", d.Not, d.Not != nil)
		var rules []node
		for _, r := range celRules[name] {
			rules = append(rules, node{"rule": r.rule, "message": r.message})
		}
		set(out, "x-kubernetes-validations", rules, rules != nil)
		return out
	}
	if len(s.OneOf) > 0 && s.Type == "" { // a number or a name
		number, name := s.OneOf[0], s.OneOf[1]
		return node{"x-kubernetes-int-or-string": true, "description": s.Description, "anyOf": []node{{"type": integer}, {"type": text}},
			"minimum": number.Minimum, "maximum": number.Maximum, "pattern": name.Pattern, "maxLength": name.MaxLength}
	}
	out := node{"type": s.Type}
	set(out, "description", s.Description, s.Description != "")
	set(out, "pattern", s.Pattern, s.Pattern != "")
	set(out, "enum", s.Enum, s.Enum != nil)
	set(out, "minimum", s.Minimum, s.Minimum != nil)
	set(out, "maximum", s.Maximum, s.Maximum != nil)
	set(out, "maxLength", s.MaxLength, s.MaxLength != nil)
	set(out, "maxItems", s.MaxItems, s.MaxItems != nil)
	set(out, "required", s.Required, len(s.Required) > 0)
	if s.Items != nil {
		out["items"] = g.structural(s.Items)
	}
	if len(s.Properties) == 0 && s.AdditionalProperties != nil && s.Type == "object" {
		out["additionalProperties"] = g.structural(s.AdditionalProperties)
	}
	if len(s.Properties) > 0 {
		properties := node{}
		for name, p := range s.Properties {
			sub := g.structural(p)
			set(sub, "maxItems", listBounds[name], listBounds[name] > 0)
			set(sub, "x-kubernetes-map-type", "atomic", slices.Contains(atomicFields, name))
			properties[name] = sub
		}
		out["properties"] = properties
	}
	return out
}

func set(n node, key string, value any, there bool) {
	if there {
		n[key] = value
	}
}

// statusSchema describes live.PolicyStatus.
func statusSchema() node {
	word := func(about string) node { return node{"type": text, "description": about} }
	number := func(about string) node { return node{"type": integer, "format": "int64", "description": about} }
	return node{"type": "object", "description": "What the daemons make of the policy.", "properties": node{
		"activeNodes": number("The number of nodes on which this version is active."),
		"nodes":       number("The number of nodes, including those that did not answer."),
		"shadow": node{"type": "object", "description": "The connections that a shadow has evaluated, on all nodes.", "properties": node{
			"passed":     number("Allowed now and with the shadow."),
			"wouldDeny":  number("Allowed now and denied with the shadow."),
			"wouldAllow": number("Denied now and allowed with the shadow."),
		}},
		"observedGeneration": node{"type": integer, "format": "int64", "description": "The generation of the policy that this is about."},
		"conditions": node{
			"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": []string{"type"},
			"items": node{"type": "object", "required": []string{"type", "status", "lastTransitionTime", "reason", "message"}, "properties": node{
				"type": word("What it is about."), "status": node{"type": text, "enum": []string{"True", "False", "Unknown"}},
				"reason": word("Why, in one word."), "message": word("Why, for people."),
				"lastTransitionTime": node{"type": text, "format": "date-time"},
				"observedGeneration": node{"type": integer, "format": "int64"},
			}},
		},
	}}
}
