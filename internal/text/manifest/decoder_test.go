package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	kyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

// theirs reads a file as kubectl does: cli-runtime's FileVisitor and StreamVisitor.
func theirs(data []byte) ([]any, error) {
	in := transform.NewReader(bytes.NewReader(data), unicode.BOMOverride(unicode.UTF8.NewDecoder()))
	dec := kyaml.NewYAMLOrJSONDecoder(in, 4096)
	var out []any
	for {
		var raw json.RawMessage
		if err := dec.Decode(&raw); errors.Is(err, io.EOF) {
			return out, nil
		} else if err != nil {
			return nil, err
		}
		if raw = bytes.TrimSpace(raw); len(raw) == 0 || string(raw) == "null" {
			continue
		}
		var v any
		if err := json.Unmarshal(raw, &v); err != nil {
			return nil, err
		}
		out = append(out, v)
	}
}

func ours(t *testing.T, data []byte) ([]any, error) {
	text, err := Text("f", data)
	if err != nil {
		return nil, err
	}
	var out []any
	var whole []byte
	line := 1
	for _, d := range Split(text) {
		if d.Line != line {
			t.Fatalf("a document at line %d is said to be at %d", line, d.Line)
		}
		whole, line = append(whole, d.Text...), line+bytes.Count(d.Text, []byte("\n"))
		root, err := d.Root()
		if err != nil {
			return nil, err
		}
		if root == nil {
			continue
		}
		Settle(root, false)
		var v any
		if err := root.Decode(&v); err != nil {
			return nil, err
		}
		b, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		var plain any
		if err := json.Unmarshal(b, &plain); err != nil {
			t.Fatal(err)
		}
		out = append(out, plain)
	}
	if !bytes.Equal(whole, text) {
		t.Fatalf("the documents together are not the text:\n%q\n%q", whole, text)
	}
	return out, nil
}

// writer writes files as kubectl, kustomize, Helm, serializers and people do.
type writer struct{ *rand.Rand }

func (w writer) pick(list ...string) string { return list[w.IntN(len(list))] }

var words = []string{"app", "db", "2024-01-15", "yes", "on", "1", "1e3", "0x1f", "a: b", "---", "...", "- x", "{{ .Values.x }}",
	"a/b", "🛒 und naïve", "two\nlines\n", "tab\there", "\u202e", "\u2028y", "\"quoted\"", "back\\slash", "", " lead", "#", "null", "~"}

func (w writer) object() map[string]any {
	labels := map[string]any{}
	for range w.IntN(4) {
		labels[w.pick(words...)] = w.pick(words...)
	}
	return map[string]any{
		"apiVersion": "networking.k8s.io/v1", "kind": w.pick("NetworkPolicy", "ConfigMap"),
		"metadata": map[string]any{"name": fmt.Sprint("n", w.IntN(1000)), "labels": labels},
		"spec":     map[string]any{"n": w.IntN(70000), "list": []any{w.pick(words...), w.IntN(2) == 0, nil, 1.5}},
	}
}

// json writes a value; within is in a file of YAML, where kubectl takes less.
func (w writer) json(v any, within bool) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(w.IntN(2) == 0)
	if w.IntN(2) == 0 {
		e.SetIndent("", w.pick(" ", "    ", "\t"))
	}
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	if within {
		return strings.ReplaceAll(b.String(), "\t", " ")
	}
	s := strings.ReplaceAll(b.String(), "naïve", w.pick("naïve", "\x7f", "\u0085", "\ufeff", "\uffff"))
	switch w.IntN(3) {
	case 0: // PHP
		s = strings.ReplaceAll(s, "/", `\/`)
	case 1: // Python
		s = strings.ReplaceAll(s, "🛒", `\ud83d\uded2`)
	}
	return strings.TrimSuffix(s, w.pick("", "\n"))
}

func (w writer) file() []byte {
	var b strings.Builder
	asJSON := w.IntN(3) == 0
	for i := range 1 + w.IntN(4) {
		switch {
		case asJSON:
			b.WriteString(w.json(w.object(), false) + w.pick("", "\n", " ", "\n\n"))
			continue
		case i > 0 || w.IntN(3) == 0:
			b.WriteString(w.pick("---\n", "--- \n", "---\n---\n", "---\n# Source: chart/x.yaml\n", "--- # next\n", "---\n\n"))
		}
		if w.IntN(8) == 0 {
			b.WriteString(w.json(w.object(), true))
			continue
		}
		y, err := yaml.Marshal(w.object())
		if err != nil {
			panic(err)
		}
		b.Write(y)
		if w.IntN(4) == 0 {
			b.WriteString("extra: {when: 2024-01-15, sure: yes, off: Off, 8080: n, 1.5: ON}\n")
		}
	}
	s := b.String()
	if !asJSON && w.IntN(4) == 0 {
		s = strings.ReplaceAll(s, "\n", "\r\n")
	}
	encoding := []transform.Transformer{
		transform.Nop, unicode.UTF8BOM.NewEncoder(),
		unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder(), unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder(),
	}[max(w.IntN(8)-4, 0)]
	out, _, err := transform.Bytes(encoding, []byte(s))
	if err != nil {
		panic(err)
	}
	return out
}

// FuzzSplit: of every file that tools write, the same documents with the same objects are read as by the API
// machinery's decoder.
func FuzzSplit(f *testing.F) {
	for seed := range uint64(300) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		data := writer{rand.New(rand.NewPCG(seed, 13))}.file()
		want, err := theirs(data)
		if err != nil {
			t.Fatalf("the API machinery's decoder refuses it: %v\n%s", err, data)
		}
		got, err := ours(t, data)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q\ngot  %v, %v\nwant %v", data, got, err, want)
		}
	})
}
