package translate

import (
	"bytes"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// State is what an engine is known to do with a field.
type State string

const (
	Supported State = "supported"
	Partial   State = "partial" // supported with the limits that the note describes
	Ignored   State = "ignored" // accepted silently but not enforced
	Refused   State = "refused" // refused with an error
)

// Engine is a NetworkPolicy implementation with its known behavior.
type Engine struct {
	Name   string              `yaml:"name"`
	Title  string              `yaml:"title"`
	Fields map[Field]Statement `yaml:"fields"`
}

// Statement describes how one engine handles one field.
type Statement struct {
	State  State  `yaml:"state" json:"state"`
	Since  string `yaml:"since" json:"since,omitempty"` // the first release; empty if unknown
	Until  string `yaml:"until" json:"until,omitempty"` // the last release to which it applies
	Note   string `yaml:"note" json:"note"`
	Source string `yaml:"source" json:"source"` // URL
	Title  string `yaml:"title" json:"title"`   // title of the document or thread at Source
	AsOf   string `yaml:"asOf" json:"asOf"`     // year and month in which the statement was checked
}

// Versions describes the releases to which the statement applies, or returns "" for all.
func (s Statement) Versions() string {
	switch {
	case s.Since != "" && s.Until != "":
		return s.Since + " to " + s.Until
	case s.Since != "":
		return "since " + s.Since
	case s.Until != "":
		return "up to " + s.Until
	}
	return ""
}

//go:embed engines.yaml
var enginesYAML []byte

// Engines returns the engines of engines.yaml, sorted by name.
var Engines = sync.OnceValue(func() []Engine {
	list, err := readEngines(enginesYAML)
	if err != nil {
		panic(fmt.Sprintf("translate: engines.yaml: %v", err)) // unreachable: a test parses the embedded file
	}
	return list
})

func readEngines(data []byte) ([]Engine, error) {
	var doc struct {
		Engines []Engine `yaml:"engines"`
	}
	dec := yaml.NewDecoder(bytes.NewReader(data))
	dec.KnownFields(true)
	if err := dec.Decode(&doc); err != nil {
		return nil, err
	}
	slices.SortFunc(doc.Engines, func(a, b Engine) int { return strings.Compare(a.Name, b.Name) })
	return doc.Engines, nil
}

// FindEngine returns the engine with the given name, or false.
func FindEngine(name string) (Engine, bool) {
	i := slices.IndexFunc(Engines(), func(e Engine) bool { return e.Name == name })
	if i < 0 {
		return Engine{}, false
	}
	return Engines()[i], true
}

// Verdict is an engine's behavior for one use of a field.
type Verdict struct {
	Engine string `json:"engine"`
	Use
	Statement
}

// Ask returns the uses that an engine ignores, refuses or supports only in part, and the fields for
// which its behavior is unknown. An engine that ignores NetworkPolicy altogether is reported once
// instead of for each field.
func (e Engine) Ask(uses []Use) (trouble []Verdict, unknown []Field) {
	whole, hasWhole := e.Fields[FieldNetworkPolicy]
	ignoresNetworkPolicy := hasWhole && whole.State == Ignored
	seen := map[Field]bool{}
	for _, u := range uses {
		s, known := e.Fields[u.Field]
		switch {
		case !known && u.Field == FieldNative:
			s = nativeStatement
		case !known:
			if ignoresNetworkPolicy {
				continue
			}
			if !seen[u.Field] && !basic[u.Field] {
				unknown = append(unknown, u.Field)
			}
			seen[u.Field] = true
			continue
		case s.State == Supported && s.Versions() == "":
			continue
		}
		trouble = append(trouble, Verdict{e.Name, u, s})
	}
	slices.Sort(unknown)
	return trouble, unknown
}

// nativeStatement states that all other engines ignore the native kind.
var nativeStatement = Statement{
	State:  Ignored,
	Note:   "no other engine reads " + policy.NativeVersion + "; convert it first",
	Source: "https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/policy-tools.md#convert",
	Title:  "Bulkhead documentation, convert",
	AsOf:   "2026-11",
}
