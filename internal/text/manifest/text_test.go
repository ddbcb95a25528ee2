package manifest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// documents tells what is read of a file: "LINE: kind" of each document, or the error.
func documents(data []byte) string {
	text, err := Text("f", data)
	if err != nil {
		return err.Error()
	}
	var out []string
	for _, d := range Split(text) {
		root, err := d.Root()
		if err != nil {
			return "f:" + err.Error()
		}
		if root != nil {
			kind := "?"
			for i := 0; i+1 < len(root.Content); i += 2 {
				if root.Content[i].Value == "kind" {
					kind = root.Content[i+1].Value
				}
			}
			out = append(out, fmt.Sprintf("%d: %s", d.Line+root.Line-1, kind))
		}
	}
	return strings.Join(out, ", ")
}

func TestDocuments(t *testing.T) {
	for _, c := range []struct{ name, in, want string }{
		{"line ends of old Macs", "kind: A\r---\rkind: B\r", "1: A, 3: B"},
		{"line ends of Windows", "kind: A\r\n---\r\nkind: B\r\n", "1: A, 3: B"},
		{"an end without a beginning", "kind: A\n...\nkind: B\n... # end\n---\nkind: C\n", "1: A, 3: B, 6: C"},
		{"joined files of Windows", "\uFEFFkind: A\n---\n\uFEFFkind: B\n\uFEFF---\nkind: C\n", "1: A, 3: B, 5: C"},
		{"joined JSON of Windows", "\uFEFF{\"kind\":\"A\"}\uFEFF{\"kind\":\"B\"}", "1: A, 1: B"},
		{"directives", "%YAML 1.1\n# so\n---\nkind: A\n", "4: A"},
		{"a comment on the marker", "kind: A\n---# next\nkind: B\n", "1: A, 3: B"},
		{"content on the marker's line", "--- {kind: A}\n--- {kind: B}\n", "1: A, 2: B"},
		{"JSON lines", "{\"kind\":\"A\"}\n\n{\"kind\":\"B\"}\n", "1: A, 3: B"},
		{"JSON and YAML", "{\n\t\"kind\": \"A\\/\\ud83d\\uded2\"\n}\n---\nkind: B\n", "1: A/🛒, 5: B"},
		{"nothing", "# nothing\n---\n---\n", ""},

		{"a code page", "kind: A\n# f\xfcr alle\n", "f:2:4: byte 0xfc is not valid UTF-8: the file is in a legacy code page such as Windows-1252; save it as UTF-8"},
		{"UTF-16 behind UTF-8", "kind: A\nk\x00i\x00n\x00", "f:2:2: a zero byte: the file is binary or partly UTF-16; save it as UTF-8"},
		{"half of JSON", "{\"kind\":\"A\"}\n{\"kind\":\n", "f:3:1: not JSON: unexpected EOF"},
		{"a tab", "kind: A\nspec:\n\ta: b\n", "f:3:2: not YAML: found character that cannot start any token; the line is indented with a tab, but YAML requires spaces"},
		{"a no-break space", "kind: A\nspec:\u00a0\n  a: b\n", "f:2:1: not YAML: could not find expected ':'; the line contains a no-break space, often copied from a web page; use a plain space"},
		{"an earlier no-break space", "name:\u00a0a\n# b\nc:\n  d: e\n", "f:4:3: not YAML: did not find expected <document start>; line 1 has a no-break space after its colon; use a plain space"},
		{"a merge conflict", "a:\n<<<<<<< HEAD\n  b: 1\n=======\n  b: 2\n>>>>>>> x\n", "f:2:1: not YAML: could not find expected ':'; the file has a merge conflict at the line that begins with <<<<<<<; resolve it"},
		{"a web page", "<!DOCTYPE html>\n<html>\n", "f:1:1: a web page; download the raw file instead"},
		{"no such file", "404: Not Found", "f:1:1: a server's \"not found\" response; check the download URL"},
		{"Git LFS", "version https://git-lfs.github.com/spec/v1\noid x\n", "f:1:1: a Git LFS pointer; run: git lfs pull"},
		{"a compressed file", "\x1f\x8b\x08", "f:1:1: the file is compressed by gzip; unpack it, or if it is a Helm chart, run: helm template"},
		{"colours", "a: b\n---\nkind: A\n\u00e4: \x1b[32mweb\x1b[0m\n", "f:4:4: not YAML: the text contains terminal color codes; generate it without color"},
		{"the end of a DOS file", "kind: A\r\n\x1a", "f:2:1: not YAML: a control character, 0x1a; remove it"},
		{"a fence", "```yaml\nkind: A\n", "f:1:1: not YAML: found character that cannot start any token; the line is a Markdown code fence; remove it"},
		{"a template", "kind: A\nmetadata: {{ .Values.x }}\nspec: {{- a }}\n", "f:3:1: not YAML: did not find expected node content; a template must be rendered first; for a Helm chart, run: helm template"},
		{"the second document's line", "kind: A\n---\nkind: B\n  a: b\n", `f:4:3: not YAML: mapping values are not allowed in this context; the line is indented deeper than the one above, or has a second ": "`},
		{"a list's neighbour", "a:\n- b: c\n  d: e\nf:\n  - g: h\n  i: j\nk: l\n", `f:6:3: not YAML: did not find expected '-' indicator; the line is indented like the list above it but has no "- "`},
		{"no space", "a:\n  b:80\n  c: d\n", `f:3:3: not YAML: mapping values are not allowed in this context; the line above is not "key: value": is a space missing after the colon?`},
		{"half an indentation", "a:\n  b: c\n d: e\n", "f:3:2: not YAML: did not find expected key; the line's indentation matches no line above it"},
		{"quotes within quotes", "a: 'it's'\nb: c\n", "f:1:1: not YAML: did not find expected key; a quote ends before the text does"},
		{"an open quote", "a: b\nc: \"d\ne: f\n", "f:2:1: not YAML: found unexpected end of stream; a quote is not closed"},
		{"an open brace", "a: {b: c\nd: e\n", "f:2:1: not YAML: did not find expected ',' or '}'; a bracket or brace is not closed"},
		{"a star", "a: b\nc: *.example.com\n", "f:2:1: not YAML: did not find expected alphabetic or numeric character; put quotes around text that begins with one of * & ! % @ `"},
	} {
		if got := documents([]byte(c.in)); got != c.want {
			t.Errorf("%s: got  %s\nwant %s", c.name, got, c.want)
		}
	}
}

// TestColumnsStay: a value stands where it stood before JSON became YAML.
func TestColumnsStay(t *testing.T) {
	text, err := Text("f", []byte(`{"a\/b\/\ud83d\uded2": "x", "here": 1}`))
	if err != nil {
		t.Fatal(err)
	}
	root, err := Split(text)[0].Root()
	if err != nil || root.Content[2].Column != 29 || root.Content[0].Value != "a/b/🛒" {
		t.Errorf("%s: %v, column %d", text, err, root.Content[2].Column)
	}
}

// FuzzText: no bytes upset the reader, and what it gave once it gives again.
func FuzzText(f *testing.F) {
	for _, s := range []string{"a: b\r---\r...\nb", "\uFEFF{\"a\":\"\\/\\ud83d\\uded2\"}\uFEFF{}", "\xff\xfea\x00", "a\x00b\x00", "%A\n---\n{\"\x7f\":\t1}x", "---#\n{\"\u2028\": \"\\u"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		before := bytes.Clone(data)
		text, err := Text("f", data)
		if !bytes.Equal(data, before) {
			t.Fatal("the caller's bytes were written to")
		}
		if err != nil {
			return
		}
		again, err := Text("f", text)
		if err != nil || !bytes.Equal(again, text) {
			t.Errorf("%q, read again %q, %v", text, again, err)
		}
		if _, err := ours(t, data); err != nil {
			return
		}
	})
}
