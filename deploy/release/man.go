package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// summaries describes the programs whose manual pages are made from their help texts in helpFiles.
var summaries = map[string]string{
	"bulkheadd":    "Bulkhead's daemon on a node",
	"bulkhead-cni": "Bulkhead's CNI plugin and its installation",
	"bulkhead-lab": "a cluster on one machine to try Bulkhead",
}

var helpFiles = []string{"docs/reference/commands.md", "cmd/bulkhead-lab/README.md"}

// helpPages writes a manual page for each command of the programs in summaries into a folder.
func helpPages(root, dir string, r release) error {
	var text []byte
	for _, name := range helpFiles {
		part, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return err
		}
		text = append(text, part...)
	}

	escape := strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n", "\n\\&") // \& keeps a line from being read as a troff request
	for _, section := range strings.Split(string(text), "\n### ")[1:] {
		command, rest, _ := strings.Cut(section, "\n```text\n")
		help, _, _ := strings.Cut(rest, "\n```")
		program, _, _ := strings.Cut(command, " ")
		if summaries[program] == "" {
			continue
		}
		page := strings.ReplaceAll(command, " ", "-")
		roff := fmt.Sprintf(".TH %q 1 %q Bulkhead\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n.nf\n\\&%s\n.fi\n",
			strings.ToUpper(page), r.date.Format("Jan 2006"), escape.Replace(page), summaries[program], escape.Replace(help))
		if err := os.WriteFile(filepath.Join(dir, page+".1"), []byte(roff), 0o644); err != nil {
			return err
		}
	}
	return nil
}
