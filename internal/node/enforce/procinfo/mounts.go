package procinfo

import (
	"bufio"
	"os"
	"strconv"
	"strings"
)

// mount is a line of proc_pid_mountinfo(5).
type mount struct {
	id       uint64
	point    string
	readOnly bool
	kind     string // the type of the file system
	options  string // of the file system
}

// findMount returns the first mount in a file that matches, or the zero value.
func findMount(mountinfo string, matches func(mount) bool) mount {
	f, err := os.Open(mountinfo)
	if err != nil {
		return mount{}
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		target, source, _ := strings.Cut(lines.Text(), " - ")
		where, what := strings.Fields(target), strings.Fields(source)
		if len(where) < 6 || len(what) < 3 {
			continue
		}
		id, _ := strconv.ParseUint(where[0], 10, 64) // the kernel writes a number
		access, _, _ := strings.Cut(where[5], ",")
		if m := (mount{id: id, point: where[4], readOnly: access == "ro", kind: what[0], options: what[2]}); matches(m) {
			return m
		}
	}
	return mount{}
}
