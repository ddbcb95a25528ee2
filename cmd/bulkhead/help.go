package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commonFlags are the global flags that the help of every command lists.
var commonFlags = []string{"namespace", "output", "context"}

// moveRareFlagsToTopic removes all global flags except commonFlags from the help of each command, and adds the topic
// "help flags", which lists them all. The flags are hidden only while the usage is printed, so that shell completion and
// the man pages still have them.
func moveRareFlagsToTopic(root *cobra.Command) {
	global := root.PersistentFlags()
	topic := &cobra.Command{
		Use:   "flags",
		Short: "All global flags, such as --kubeconfig and --socket",
		Long:  "Every command accepts these flags:\n\n" + global.FlagUsages(),
	}
	root.AddCommand(topic)
	hide := func(hidden bool) {
		global.VisitAll(func(f *pflag.Flag) { f.Hidden = hidden && !slices.Contains(commonFlags, f.Name) })
	}
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		hide(true)
		defer hide(false)
		return usage(cmd)
	})
}

// shortenSwitches keeps pflag from appending "[=true|false]" to every switch in the help. It does so only for a value with
// the method IsBoolFlag, which the wrapper hides.
func shortenSwitches(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = struct{ pflag.Value }{f.Value}
			}
		})
	}
	for _, sub := range cmd.Commands() {
		shortenSwitches(sub)
	}
}
