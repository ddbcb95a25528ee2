// Package version has the version that the programs, the packages, the image and the chart of a release share.
package version

import (
	_ "embed"
	"strings"
)

//go:embed VERSION
var file string

// Release returns the version, such as "v1.2.0". Raise it in the file VERSION before you publish a release.
func Release() string { return strings.TrimSpace(file) }
