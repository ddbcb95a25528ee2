package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Severity is the confidence that a finding is a mistake. The zero value is the lowest.
type Severity uint8

const (
	Note    Severity = iota // often intended
	Warning                 // probably a mistake
	Error                   // certainly a mistake
)

var severityNames = []string{"note", "warning", "error"}

func (s Severity) String() string { return severityNames[s] }

// ParseSeverity reads note, warning or error.
func ParseSeverity(text string) (Severity, error) {
	if i := slices.Index(severityNames, text); i >= 0 {
		return Severity(i), nil
	}
	return 0, fmt.Errorf("severity %q: want note, warning or error", text)
}

func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

func (s *Severity) UnmarshalText(b []byte) error {
	v, err := ParseSeverity(string(b))
	*s = v
	return err
}

// Finding is a likely mistake in a policy.
type Finding struct {
	Check    string   `json:"check"` // one of [Checks]
	Severity Severity `json:"severity"`
	File     string   `json:"file,omitempty"`
	Line     int      `json:"line,omitempty"`   // starting at 1; 0 if the policy has no file
	Column   int      `json:"column,omitempty"` // starting at 1
	Policy   string   `json:"policy,omitempty"` // "NetworkPolicy shop/cart"
	Path     string   `json:"path,omitempty"`   // "spec.ingress[0].ports[1].port"
	Message  string   `json:"message"`
	Fix      string   `json:"fix,omitempty"` // the suggested correction
	Old      string   `json:"old,omitempty"` // the value to replace, if the fix is a simple replacement
	New      string   `json:"new,omitempty"` // its replacement

	Service string `json:"-"` // service-port: the Service that the message names, such as "shop/cart"
}

// Place returns the position of the finding, such as "shop.yaml:14:9", or the policy's key if it
// has no file.
func (f Finding) Place() string {
	switch {
	case f.File == "":
		return f.Policy
	case f.Line == 0:
		return f.File
	}
	return fmt.Sprintf("%s:%d:%d", f.File, f.Line, max(f.Column, 1))
}

// String formats the finding as one line: "shop.yaml:14:9: warning: …; … (service-port)".
func (f Finding) String() string {
	return fmt.Sprintf("%s: %s: %s (%s)", f.Place(), f.Severity, f.text(), f.Check)
}

// Brief is like [Finding.String], but omits the severity.
func (f Finding) Brief() string { return fmt.Sprintf("%s: %s (%s)", f.Place(), f.text(), f.Check) }

// text returns the message followed by the fix.
func (f Finding) text() string {
	if f.Fix == "" {
		return f.Message
	}
	return f.Message + "; " + f.Fix
}

// Worst returns the highest severity in a list, or false if the list is empty.
func Worst(findings []Finding) (Severity, bool) {
	if len(findings) == 0 {
		return 0, false
	}
	return slices.MaxFunc(findings, func(a, b Finding) int { return int(a.Severity) - int(b.Severity) }).Severity, true
}

// sortFindings orders by position and then by descending severity, and removes duplicates.
func sortFindings(list []Finding) []Finding {
	slices.SortStableFunc(list, func(a, b Finding) int {
		return cmp.Or(
			strings.Compare(a.File, b.File),
			a.Line-b.Line,
			a.Column-b.Column,
			int(b.Severity)-int(a.Severity),
			strings.Compare(a.Policy, b.Policy),
			strings.Compare(a.Path, b.Path),
			strings.Compare(a.Check, b.Check),
			strings.Compare(a.Message, b.Message),
		)
	})
	return slices.Compact(list)
}

// splitPlace parses a position such as "shop.yaml:14:9" or "shop.yaml:14". The file name may contain colons.
func splitPlace(place string) (file string, line, column int) {
	rest, last, ok := cutLast(place)
	if !ok {
		return place, 0, 0
	}
	if file, line, ok := cutLast(rest); ok {
		return file, line, last
	}
	return rest, last, 1
}

// cutLast splits a number from the end of "text:number".
func cutLast(s string) (string, int, bool) {
	i := strings.LastIndexByte(s, ':')
	if i < 0 {
		return s, 0, false
	}
	n, err := strconv.Atoi(s[i+1:])
	if err != nil || strconv.Itoa(n) != s[i+1:] {
		return s, 0, false
	}
	return s[:i], n, true
}
