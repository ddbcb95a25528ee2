package procinfo

import (
	"bufio"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// mount is a line of proc_pid_mountinfo(5).
type mount struct {
	id       uint64
	device   string
	root     string // the part of the file system that is mounted
	point    string
	readOnly bool
	kind     string // the type of the file system
	options  string // of the file system
}

// isWritable reports whether any mount lets a container write the file that it sees at path in a volume.
func isWritable(mountinfo string, volume mount, path string) bool {
	source := filepath.Join(volume.root, strings.TrimPrefix(path, volume.point))
	writable := findMount(mountinfo, func(m mount) bool {
		isAbove := m.root == "/" || strings.HasPrefix(source+"/", m.root+"/")
		return m.device == volume.device && isAbove && !m.readOnly
	})
	return writable != mount{}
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
		m := mount{id: id, device: where[2], root: where[3], point: where[4], readOnly: access == "ro", kind: what[0], options: what[2]}
		if matches(m) {
			return m
		}
	}
	return mount{}
}
