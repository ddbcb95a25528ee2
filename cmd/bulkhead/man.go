//go:build man

package main

import (
	"os"

	"github.com/spf13/cobra/doc"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// With the build tag man, the program writes its manual pages to the directory $BULKHEAD_MAN and exits. This is used
// only to build packages.
func init() {
	dir := os.Getenv("BULKHEAD_MAN")
	if dir == "" {
		return
	}
	root := (&app{&cli.Env{}}).root()
	root.DisableAutoGenTag = true // omit the date, so that the pages are reproducible
	header := &doc.GenManHeader{Title: "BULKHEAD", Section: "1", Source: "Bulkhead", Manual: " "}
	if err := doc.GenManTree(root, header, dir); err != nil {
		panic(err)
	}
	os.Exit(0)
}
