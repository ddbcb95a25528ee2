package policytext

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// splice returns the text of an edited tree, in which the entries that it shares with the original keep their lines.
// It handles the usual block layouts only, so the caller must verify the result.
func splice(document string, original, edited *yaml.Node) string {
	if !isBlock(original) {
		return ""
	}

	s := splicer{newline: "\n"}
	if strings.Contains(document, "\r\n") {
		s.newline = "\r\n"
	}
	if !strings.HasSuffix(document, "\n") {
		document += s.newline
	}
	s.lines = slices.Collect(strings.Lines(document))
	s.collection(original, edited, 0, len(s.lines))
	return s.out.String()
}

type splicer struct {
	lines   []string
	newline string
	out     strings.Builder
}

// collection writes a block mapping or sequence whose original lies between two line indexes.
func (s *splicer) collection(original, edited *yaml.Node, from, to int) {
	size := 1
	if original.Kind == yaml.MappingNode {
		size = 2 // the key and the value
	}

	// An entry begins with the comments above it, and ends where the next one begins.
	entries := slices.Collect(slices.Chunk(original.Content, size))
	var bounds []int
	for _, e := range entries {
		bounds = append(bounds, s.aboveComments(from, min(e[0].Line-1, to)))
	}
	bounds = append(bounds, s.aboveComments(from, to))

	s.copy(from, bounds[0])
	for e := range slices.Chunk(edited.Content, size) {
		i := slices.IndexFunc(entries, func(o []*yaml.Node) bool { return o[0] == e[0] })
		switch {
		case i < 0:
			s.entry(original, e)
		case slices.Equal(entries[i], e):
			s.copy(bounds[i], bounds[i+1])
		case isBlock(entries[i][1]) && isBlock(e[1]) && entries[i][1].Kind == e[1].Kind:
			s.collection(entries[i][1], e[1], bounds[i], bounds[i+1])
		default:
			s.copy(bounds[i], min(e[0].Line-1, to))
			s.entry(original, []*yaml.Node{{Kind: yaml.ScalarNode, Value: e[0].Value, Style: e[0].Style}, e[1]})
		}
	}
	s.copy(bounds[len(entries)], to)
}

// aboveComments returns the index of the first of the comment lines and blank lines that precede a line.
func (s *splicer) aboveComments(least, line int) int {
	for line > least {
		if text := strings.TrimSpace(s.lines[line-1]); text != "" && text[0] != '#' {
			break
		}
		line--
	}
	return line
}

func (s *splicer) copy(from, to int) {
	for i := from; i < to; i++ {
		s.out.WriteString(s.lines[i])
	}
}

// entry writes a new entry at the indentation of a collection.
func (s *splicer) entry(in *yaml.Node, content []*yaml.Node) {
	for line := range strings.Lines(encode(&yaml.Node{Kind: in.Kind, Content: content})) {
		s.out.WriteString(strings.Repeat(" ", in.Column-1) + strings.TrimSuffix(line, "\n") + s.newline)
	}
}

func isBlock(n *yaml.Node) bool { return len(n.Content) > 0 && n.Style&yaml.FlowStyle == 0 }
