package procinfo

import (
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// overlay is the root file system of a container, whose lower layers are its image.
type overlay struct {
	lower []string // paths on the node
}

// rootOverlay reads a file in the format of proc_pid_mountinfo(5). It returns nil unless the root is an overlay.
func rootOverlay(mountinfo string) *overlay {
	root := findMount(mountinfo, func(m mount) bool { return m.point == "/" })
	if root.kind != "overlay" {
		return nil
	}
	return parseOverlay(root.options)
}

// isInLayers reports whether the root is an overlay whose image is known to have a file.
func isInLayers(mountinfo, path string, f file) (has bool) {
	if layers := rootOverlay(mountinfo); layers != nil {
		has, _ = layers.hasBelow(path, f)
	}
	return has
}

// parseOverlay reads the options of a mount.
func parseOverlay(options string) *overlay {
	o, upper := &overlay{}, ""
	for option := range strings.SplitSeq(options, ",") {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "lowerdir", "lowerdir+":
			o.lower = slices.AppendSeq(o.lower, strings.SplitSeq(value, ":"))
		case "upperdir":
			upper = value
		}
	}

	// containerd shortens the paths of many layers to ID/fs, beside the upper one.
	for i, dir := range o.lower {
		if !filepath.IsAbs(dir) {
			o.lower[i] = filepath.Join(upper, "../..", dir)
		}
	}
	return o
}

// hasBelow reports whether a lower layer has a file at path with the size and the time of modification of f, both of which
// a copy keeps. known is false if it has none, and a layer could not be read.
func (o *overlay) hasBelow(path string, f file) (has, known bool) {
	known = len(o.lower) > 0
	for _, dir := range o.lower {
		layer, opened := openOnNode(dir)
		if !opened {
			known = false
			continue
		}
		original, found := statBeneath(layer, path)
		_ = unix.Close(layer) // nothing was written
		if found && original.size == f.size && original.modified.Equal(f.modified) {
			return true, true
		}
	}
	return false, known
}

// openOnNode opens a folder of a container engine, whose mounts are usually those of the node's first process.
func openOnNode(dir string) (fd int, opened bool) {
	if !filepath.IsAbs(dir) {
		return 0, false
	}
	for _, root := range []string{"/proc/1/root", ""} {
		if fd, err := unix.Open(root+dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
			return fd, true
		}
	}
	return 0, false
}

// statBeneath describes a file in a folder. The container has chosen the path, so it follows no link.
func statBeneath(dir int, path string) (f file, found bool) {
	fd, err := unix.Openat2(dir, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return f, false
	}
	defer unix.Close(fd)
	return statFile(fd, "")
}
