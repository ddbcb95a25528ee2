package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

// ExtendDurations lets the duration flags of a command and its subcommands take days and weeks, as times do.
func ExtendDurations(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = longDuration{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // the help omits only this zero of a type that pflag does not know
		}
	})
	for _, sub := range cmd.Commands() {
		ExtendDurations(sub)
	}
}

type longDuration struct{ pflag.Value }

func (v longDuration) Set(text string) error {
	if d, ok := history.ParseDuration(text); ok {
		text = d.String()
	}
	return v.Value.Set(text)
}
