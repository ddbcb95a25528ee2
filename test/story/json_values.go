package story

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// A script relies on the values in a command's JSON, except on text for people and on what varies between two runs.
// A new key is no difference. The order of a list is none either, because most lists are ordered by time.

// varyingKeys have values that depend on the build, the machine or timing. They may even be zero, and so absent.
var varyingKeys = []string{"version", "pid", "counters", "process", "passed", "lag"}

// varies reports whether the value of a key is one of those. The result of a test or of a probe is not.
func varies(o object, key string) bool {
	_, isBool := o[key].(bool)
	_, isTest := o["failed"]
	return slices.Contains(varyingKeys, key) && !isBool && !isTest
}

// varyingPaths matches other values that vary, such as counts that include a repeated packet. They only have to keep their type.
var varyingPaths = regexp.MustCompile(`\.(watched|token|seconds|unobservedSeconds|count|bytes|kubernetes\.server)$`)

// alertID matches the ID of an alert. That of some depends on the time; [changesOfAlert] compares the others.
var alertID = regexp.MustCompile(`^[0-9a-z]{6}$`)

// varyingParts replaces the parts of a string that differ between two runs.
var varyingParts = []struct {
	pattern     *regexp.Regexp
	placeholder string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)`), "TIME"},
	{regexp.MustCompile(`/run/story\d+`), "DIR"},
	{regexp.MustCompile(`\.yaml:\d+:\d*`), ".yaml:POSITION"},         // a new key or comment moves the rules of a policy
	{regexp.MustCompile(`\b[0-9a-f]{8}([0-9a-f]{56})\b`), "PID${1}"}, // with NRI, the ID of a container begins with its PID
	{regexp.MustCompile(`/proc/\d+/`), "/proc/PID/"},
	{regexp.MustCompile(`\(pid \d+\)`), "(pid PID)"},
	{regexp.MustCompile(`\bbulkhead-\d+\b`), "bulkhead-PID"},
	{regexp.MustCompile(`\b\d{9,13}\b`), "NUMBER"},
}

// firstTimedNumber is less than the number of any change in Kubernetes, which is derived from its time.
const firstTimedNumber = 1e8

// proseKeys have text for people from two words on, and any other key from sentenceWords. A single word is a value.
var proseKeys = []string{"reason", "text", "message", "summary", "notes", "warnings", "why", "fix", "problem", "risks", "scope", "removes"}

const sentenceWords = 4

// A changedValue is a difference between two JSON documents.
type changedValue struct {
	path      string
	want, got any
}

// compareJSON returns the values of the previous output that the current one lacks or has changed. Output that was no JSON
// was for people.
func compareJSON(previous, current string) []changedValue {
	want := decodeAll(previous)
	if want == nil {
		return nil
	}

	// A command may end before the nodes have confirmed its change, and then says so.
	if result, _ := want.(object); result["unconfirmed"] != nil && result["protection"] != nil {
		for _, key := range []string{"unconfirmed", "protection", "warnings"} {
			delete(result, key)
		}
	}
	return compareValues("", want, decodeAll(current))
}

// decodeEach returns the JSON documents of an output, or nil for other text.
func decodeEach(text string) (documents []any) {
	for decoder := json.NewDecoder(strings.NewReader(text)); decoder.More(); {
		var v any
		if decoder.Decode(&v) != nil {
			return nil
		}
		documents = append(documents, v)
	}
	return documents
}

// decodeAll returns a JSON document, or a list if there are several. It returns nil for other text.
func decodeAll(text string) any {
	documents := decodeEach(text)
	switch len(documents) {
	case 0:
		return nil
	case 1:
		return documents[0]
	}
	return documents
}

func compareValues(path string, want, got any) []changedValue {
	if reflect.TypeOf(want) == reflect.TypeOf(got) && varyingPaths.MatchString(path) {
		return nil
	}

	isSame := false
	switch want := want.(type) {
	case nil:
		list, _ := got.([]any)
		return compareLists(path, nil, list) // a key without a value is like a new key, but a list has gained elements
	case object:
		if got, ok := got.(object); ok {
			return compareObjects(path, want, got)
		}
	case []any:
		if got, ok := got.([]any); ok {
			return compareLists(path, want, got)
		}
	case string:
		if got, ok := got.(string); ok {
			return compareStrings(path, want, got)
		}
	case float64:
		got, ok := got.(float64)
		isSame = ok && (got == want || min(got, want) >= firstTimedNumber)
	case bool:
		isSame = got == want
	}
	if isSame {
		return nil
	}
	return []changedValue{{path, want, got}}
}

func compareObjects(path string, want, got object) (out []changedValue) {
	if isAlert(want) && isAlert(got) {
		out = changesOfAlert(path, decodeAs[listedAlert](want), decodeAs[listedAlert](got))
		want = withFirstCallOf(want, got)
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if !varies(want, key) {
			out = append(out, compareValues(path+"."+key, want[key], got[key])...)
		}
	}

	// The first rules of a direction are a new key too, but they change the meaning of a policy.
	if strings.HasSuffix(path, ".spec") {
		for _, direction := range directions {
			if _, existed := want[direction]; !existed {
				out = append(out, compareValues(path+"."+direction, nil, got[direction])...)
			}
		}
	}
	return out
}

// compareLists pairs each element with the most similar one of the other list.
func compareLists(path string, want, got []any) (out []changedValue) {
	// Sentences and advice may be added, joined and reordered.
	if len(want) > 0 && len(got) > 0 && !slices.ContainsFunc(want, func(v any) bool { return !isText(path, v) }) {
		for _, v := range got {
			if _, isString := v.(string); !isString {
				out = append(out, changedValue{path + "[]", nil, v})
			}
		}
		return out
	}

	type pair struct {
		wanted, gotten, likeness int
		changes                  []changedValue
	}
	var pairs []pair
	for i := range want {
		for k := range got {
			if n := likeness(path, want[i], got[k]); n > 0 {
				pairs = append(pairs, pair{i, k, n, compareValues(path+"[]", want[i], got[k])})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return cmp.Or(b.likeness-a.likeness, len(a.changes)-len(b.changes)) })

	hasPartner, isPartner := make([]bool, len(want)), make([]bool, len(got))
	for _, p := range pairs {
		if !hasPartner[p.wanted] && !isPartner[p.gotten] {
			hasPartner[p.wanted], isPartner[p.gotten] = true, true
			out = append(out, p.changes...)
		}
	}
	for i, v := range want {
		if !hasPartner[i] {
			out = append(out, changedValue{path + "[]", v, nil})
		}
	}
	for i, v := range got {
		if !isPartner[i] {
			out = append(out, changedValue{path + "[]", nil, v})
		}
	}
	return out
}

// likeness ranks the partners of an element that has an identity. It is 0 if the two must not be paired.
func likeness(path string, want, got any) int {
	switch {
	case isAlert(want) && isAlert(got):
		return decodeAs[listedAlert](want).likeness(decodeAs[listedAlert](got))
	case strings.HasSuffix(path, ".details.edges") && !decodeAs[listedEdge](want).isSameCall(decodeAs[listedEdge](got)):
		return 0
	}
	return 1
}

func compareStrings(path, want, got string) []changedValue {
	var isSame bool
	switch {
	case isManifest(want):
		return compareValues(path, decodeYAML(want), decodeYAML(got))
	case argumentsOf(want) != nil: // it may gain flags; the steps that run it compare its effect
		isSame = parseCommand(argumentsOf(want)).verb == parseCommand(argumentsOf(got)).verb
	case (strings.HasSuffix(path, ".id") || strings.HasSuffix(path, ".clientID")) && alertID.MatchString(want):
		isSame = alertID.MatchString(got)
	case isText(path, want):
		isSame = got != ""
	case want == "" && strings.HasSuffix(path, ".edges[].reason"): // only the node that saw a call has its reason
		isSame = true
	default:
		isSame = withoutVaryingParts(want) == withoutVaryingParts(got)
	}
	if isSame {
		return nil
	}
	return []changedValue{{path, want, got}}
}

// isText reports whether a value is prose or a printed command.
func isText(path string, v any) bool {
	text, _ := v.(string)
	key := strings.TrimSuffix(path[strings.LastIndex(path, ".")+1:], "[]")
	if text == "" || isManifest(text) {
		return false
	}
	words := len(strings.Fields(text))
	return words >= sentenceWords || words > 1 && slices.Contains(proseKeys, key) || argumentsOf(text) != nil
}

// isManifest reports whether a text has Kubernetes objects, as YAML or as JSON.
func isManifest(text string) bool {
	return strings.Contains("\n"+text, "\napiVersion: ") || strings.Contains("\n"+text, "\n"+`{"apiVersion":`)
}

// decodeYAML returns the objects of a manifest. An invalid one is nil.
func decodeYAML(text string) (objects []any) {
	for document := range strings.SplitSeq(text, "\n---\n") {
		var v any
		_ = yaml.Unmarshal([]byte(document), &v) // the comparison reports it
		objects = append(objects, v)
	}
	return objects
}

func withoutVaryingParts(text string) string {
	for _, part := range varyingParts {
		text = part.pattern.ReplaceAllString(text, part.placeholder)
	}
	return text
}
