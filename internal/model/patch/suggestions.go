package patch

import (
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func (b *Builder) suggested() []command.Command {
	return slices.Concat(b.commands, b.Writer.Commands())
}

// Withhold removes the commands suggested so far that the user cannot run. It reports whether there were any.
func (b *Builder) Withhold(cannotRun func(command.Command) bool) (found bool) {
	for _, c := range b.suggested() {
		if cannotRun(c) {
			b.withheld, found = append(b.withheld, c.String()), true
		}
	}
	return found
}

// suggestions returns the suggested commands as text, and as advice with that for one call first.
func (b *Builder) suggestions() (lines []string, list []advice.Advice) {
	var forServices []advice.Advice
	for _, c := range b.suggested() {
		if slices.Contains(b.withheld, c.String()) {
			continue
		}
		lines = command.Merge(lines, c.String())
		if a, ok := c.Advice(b.storedName); ok && len(a.Calls) > 0 {
			list = advice.Merge(list, a)
		} else if ok {
			forServices = append(forServices, a)
		}
	}
	return lines, advice.Merge(list, forServices...)
}

// storedName returns the stored name of a service, and any other end as it is.
func (b *Builder) storedName(name string) string {
	if m, err := b.source.Services.Find(name); err == nil && m.By == directory.ByName && strings.Contains(name, "/") {
		return m.Services[0].Service.String()
	}
	return name
}
