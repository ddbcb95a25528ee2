// Package viewtest checks that the text of a command is a rendering of its JSON.
package viewtest

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// Text decodes the output of -o json, and returns what print writes for it without --details. It fails the test if
// --details would omit one of those lines, other than a hint at that flag.
func Text[R any](t testing.TB, p cli.Platform, document string, print func(cli.View, R)) string {
	t.Helper()
	var result R
	if err := json.Unmarshal([]byte(document), &result); err != nil {
		t.Fatalf("decode the result: %v\n%s", err, document)
	}

	var brief, detailed bytes.Buffer
	print(cli.NewView(&brief, p, false), result)
	print(cli.NewView(&detailed, p, true), result)

	all := linesOf(detailed.String())
	for _, line := range linesOf(brief.String()) {
		if !slices.Contains(all, line) && !strings.Contains(line, "--details") {
			t.Errorf("--details omits the line %q:\n%s", line, &detailed)
		}
	}
	return brief.String()
}

// linesOf returns lines with single spaces, because further rows change the alignment of a table.
func linesOf(text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines
}
