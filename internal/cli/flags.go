package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Group adds commands under a heading in the help.
func Group(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
		parent.AddCommand(c)
	}
}

// AddOutputFormat declares an additional value of --output that cmd supports.
func AddOutputFormat(cmd *cobra.Command, format string) {
	cmd.Annotations = map[string]string{"output": strings.TrimSpace(cmd.Annotations["output"] + " " + format)}
}

// Complete registers fixed shell completions for a flag. It panics if the flag does not exist.
func Complete(cmd *cobra.Command, flag string, words ...string) {
	Must(cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)))
}

// Must panics on an error in the definition of a command.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}

// FlagAlias makes a command accept another name for a flag. The help does not show the alias.
func FlagAlias(cmd *cobra.Command, alias, name string) {
	next := cmd.Flags().GetNormalizeFunc()
	cmd.Flags().SetNormalizeFunc(func(f *pflag.FlagSet, given string) pflag.NormalizedName {
		if given == alias {
			given = name
		}
		return next(f, given)
	})
}

// FilesFlag adds the --file, --recursive and --verbose flags.
func (env *Env) FilesFlag(cmd *cobra.Command, files *[]string) {
	cmd.Flags().VarP((*pathList)(files), "file", "f", "file, directory of .yaml files, or - for stdin; may be repeated")
	FlagAlias(cmd, "filename", "file")
	Must(cmd.MarkFlagFilename("file", "yaml", "yml", "json"))
	cmd.Flags().BoolVarP(&env.recursive, "recursive", "R", false, "also read subdirectories")
	cmd.Flags().BoolVarP(&env.verbose, "verbose", "v", false, "report every file and object that was skipped")
}

// RequiredFilesFlag is like [Env.FilesFlag] for a command that cannot run without files.
func (env *Env) RequiredFilesFlag(cmd *cobra.Command, files *[]string) {
	env.FilesFlag(cmd, files)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return NeedFiles(cmd, *files) }
}

// NeedFiles returns a usage error if no -f was given.
func NeedFiles(cmd *cobra.Command, files []string) error {
	if len(files) == 0 {
		return Usage(cmd, "%s: no policies given, want -f FILE, -f FOLDER or -f -", cmd.CommandPath())
	}
	return nil
}

// ModeFlag adds the --mode flag.
func ModeFlag(cmd *cobra.Command, mode *string) {
	cmd.Flags().StringVar(mode, "mode", "", "also set the mode of the services that the policies select")
	Complete(cmd, "mode", "learn", "alert", "enforce")
}

// CheckMode returns a usage error if mode is set and invalid.
func CheckMode(cmd *cobra.Command, mode string) error {
	if _, err := policy.ParseMode(mode); mode != "" && err != nil {
		return Usage(cmd, "%v", err)
	}
	return nil
}
