//go:build man

package main

import (
	"os"

	"github.com/spf13/cobra/doc"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// Built with the tag man this program writes its manual pages into the folder $BULKHEAD_MAN and ends. Packages
// are made with it; the program that people run has none of it.
func init() {
	dir := os.Getenv("BULKHEAD_MAN")
	if dir == "" {
		return
	}
	root := (&app{&cli.Env{}}).root()
	root.DisableAutoGenTag = true // no date: the same commit gives the same pages
	if err := doc.GenManTree(root, &doc.GenManHeader{Title: "BULKHEAD", Section: "1", Source: "Bulkhead", Manual: " "}, dir); err != nil {
		panic(err)
	}
	os.Exit(0)
}
