package lint

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// This file parses the text of errors for programs that pass their own to [Syntax], as releases up to v0.4.0 documented.

var linePrefix = regexp.MustCompile(`^(\d+)(?::(\d+))?: `)

// legacyPosition parses "file:line:column: cause", in which the column is optional. It returns nil for other text.
func legacyPosition(file string, err error) *manifest.FileError {
	text, found := strings.CutPrefix(err.Error(), file+":")
	m := linePrefix.FindStringSubmatch(text)
	if !found || m == nil {
		return nil
	}
	at := &manifest.FileError{File: file, Err: errors.New(text[len(m[0]):])}
	at.Line, _ = strconv.Atoi(m[1])
	at.Column, _ = strconv.Atoi(m[2])
	return at
}
