package lint

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// Releases up to v0.4.0 documented that a program may pass any error to [Syntax], with the position in its text. This file
// parses the position from such a text.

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
