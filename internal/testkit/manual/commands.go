package manual

import (
	"strings"

	"github.com/spf13/cobra"
)

// Commands has the help of a command and of all below it, each with a heading.
func Commands(c *cobra.Command) string {
	c.InitDefaultHelpFlag()
	help := c.Long
	if help == "" {
		help = c.Short
	}
	usage, _, _ := strings.Cut(c.UsageString(), "\nGlobal Flags:\n")
	usage, _, _ = strings.Cut(usage, "\nUse \"")
	page := "### " + c.CommandPath() + "\n```text\n" + strings.TrimSpace(help) + "\n\n" + strings.TrimSpace(usage) + "\n```\n\n"
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			page += Commands(sub)
		}
	}
	return page
}
