package main

import (
	"cmp"
	"path"
	"strings"
)

const (
	defaultRegistry = "ghcr.io"
	defaultProject  = "bulkhead-firewall/bulkhead"

	// repository is the image that the chart's source names.
	repository = defaultRegistry + "/" + defaultProject
)

// origin is where a release is published. Empty fields mean the defaults.
type origin struct {
	registry string // a host
	project  string // OWNER/NAME on GitHub
}

func (o origin) homepage() string { return "https://github.com/" + cmp.Or(o.project, defaultProject) }

// imageRepository returns the name of the image without a tag. Registries accept only lower case.
func (o origin) imageRepository() string {
	return strings.ToLower(cmp.Or(o.registry, defaultRegistry) + "/" + cmp.Or(o.project, defaultProject))
}

// chartRepository returns the name of the chart without a tag. Helm requires it to end in the chart's own name.
func (o origin) chartRepository() string { return path.Dir(o.imageRepository()) + "/charts/bulkhead" }
