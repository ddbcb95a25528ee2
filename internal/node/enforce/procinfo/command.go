package procinfo

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	// interpreter matches programs that run many different applications.
	interpreter = regexp.MustCompile(`^(python|pypy|ruby|perl|php|node|nodejs|java|lua|sh|bash|dash)[\d.]*$`)
	// script matches the name of a file that an interpreter runs.
	script = regexp.MustCompile(`^[\w./-]+\.(py|rb|pl|php|js|mjs|cjs|jar|lua|sh)$`)
	// plainOption matches the interpreter options that neither take a separate value nor introduce code.
	plainOption = regexp.MustCompile(`^-([uBOsI]+|jar|server|X.+|D.+|-.+=.*)$`)
)

// commandName names a process from the exe, comm and cmdline entries in /proc. It uses the name that ps shows, or the
// path of the program if that has the same name. For an interpreter it adds the script or module.
func commandName(exe, comm, cmdline string) string {
	exe = strings.TrimSuffix(exe, " (deleted)")
	comm = strings.TrimSpace(comm)
	name := cmp.Or(exe, comm, "?")
	if !strings.HasPrefix(filepath.Base(name), comm) {
		name = comm
	}
	if !interpreter.MatchString(filepath.Base(name)) {
		return name
	}
	args := strings.Split(cmdline, "\x00")[1:]
	for len(args) > 0 && plainOption.MatchString(args[0]) {
		args = args[1:]
	}
	switch {
	case len(args) > 1 && args[0] == "-m":
		return name + " -m " + args[1]
	case len(args) > 0 && script.MatchString(args[0]):
		return name + " " + args[0]
	}
	return name
}
