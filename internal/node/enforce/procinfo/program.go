package procinfo

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// notInImage returns why the executable of a process cannot be that of its image, or "" if nothing shows that. end is the
// CPU time of the thread at which it gives up. pids must include the processes of its container.
func notInImage(pid int, pids []int, end time.Duration) string {
	at := fmt.Sprintf("/proc/%d/", pid)
	link, _ := os.Readlink(at + "exe") // if the process has ended, so does the next step
	path, deleted := strings.CutSuffix(link, " (deleted)")
	if deleted && strings.HasPrefix(path, "/memfd:") {
		return program.InMemory
	}
	exe, found := statFile(unix.AT_FDCWD, at+"exe")
	at = outsideChroot(pid, pids, exe, end)
	root, rootFound := statFile(unix.AT_FDCWD, at+"root")
	if !found || !rootFound {
		return ""
	}

	var volume mount // zero if the executable is on the root file system
	if exe.mount != root.mount {
		volume = findMount(at+"mountinfo", func(m mount) bool { return m.id == exe.mount })
	}

	// An upgrade on the host deletes the programs that it shares with a container, so only their age is evidence.
	isFileMount := volume.point == path
	mayBeShared := isFileMount || volume.kind != "" && volume.kind != "tmpfs"
	switch {
	case volume.readOnly && !isWritable(at+"mountinfo", volume, path): // the container cannot have changed it
		return ""
	case deleted && exe.mount == root.mount && isInLayers(at+"mountinfo", path, exe): // a package upgrade has replaced it
		return ""
	case deleted && !mayBeShared:
		return program.Deleted
	case !isWritten(at, pid, pids, path, exe, root, end):
		return ""
	case deleted:
		return program.Deleted
	}
	return program.Written
}

// outsideChroot returns the folder in /proc of a process that sees the mount of exe. That is the given one, unless it has
// entered a chroot, which hides the mounts of its container.
func outsideChroot(pid int, pids []int, exe file, end time.Duration) string {
	own := fmt.Sprintf("/proc/%d/", pid)
	sees := func(at string) bool {
		return findMount(at+"mountinfo", func(m mount) bool { return m.id == exe.mount }) != mount{}
	}
	if sees(own) {
		return own
	}
	mounts, _ := os.Readlink(own + "ns/mnt") // empty if the process has ended
	for _, other := range pids {
		if threadTime() > end {
			break
		}
		at := fmt.Sprintf("/proc/%d/", other)
		if link, err := os.Readlink(at + "ns/mnt"); err == nil && link == mounts && sees(at) {
			return at
		}
	}
	return own
}

// isWritten reports whether the executable of a process was written after its container started.
//
// The time of a file's last change of status is no evidence, because an entrypoint's chown sets it. The time of its last
// modification is not enough, because tar, wget and "docker cp" keep an earlier one. The time of its birth covers those.
func isWritten(at string, pid int, pids []int, path string, exe, root file, end time.Duration) bool {
	var layers *overlay // nil unless the executable is on an overlay at the root
	if exe.mount == root.mount {
		layers = rootOverlay(at + "mountinfo")
	}

	// The top layer is as old as the container, and keeps its files when the container is restarted.
	started := root.born
	if node, _ := statFile(unix.AT_FDCWD, "/proc/1/root"); layers == nil || started.IsZero() || node.device == root.device {
		var found bool
		started, found = containerStart(pid, pids, end)
		if !found {
			return false
		}
	}

	// An image that was built by a wrong clock may have files from the future.
	modified := exe.modified.After(started) && exe.changed.After(started) && !exe.modified.After(time.Now())
	written := modified || exe.born.After(started)
	if written && layers != nil { // an overlay gives birth to a copy of an image's file when only its owner or mode changes
		isCopy, known := layers.hasBelow(path, exe)
		written = !isCopy && (known || modified)
	}
	return written
}

// file is a part of the result of statx(2).
type file struct {
	size              uint64
	device, mount     uint64    // mount is 0 before Linux 5.8
	born              time.Time // zero if the file system does not record it
	modified, changed time.Time
}

// statFile describes a file from the kernel's cache, so that a remote file system cannot block it. An empty path stands for dir.
func statFile(dir int, path string) (f file, found bool) {
	var st unix.Statx_t
	const wanted = unix.STATX_BASIC_STATS | unix.STATX_BTIME | unix.STATX_MNT_ID
	if unix.Statx(dir, path, unix.AT_STATX_DONT_SYNC|unix.AT_EMPTY_PATH, wanted, &st) != nil {
		return f, false
	}
	at := func(t unix.StatxTimestamp) time.Time { return time.Unix(t.Sec, int64(t.Nsec)) }
	f = file{size: st.Size, device: unix.Mkdev(st.Dev_major, st.Dev_minor), mount: st.Mnt_id, modified: at(st.Mtime), changed: at(st.Ctime)}
	if st.Mask&unix.STATX_BTIME != 0 {
		f.born = at(st.Btime)
	}
	return f, true
}

// tick is the unit of times in /proc: USER_HZ is 100 on all architectures that Bulkhead supports.
const tick = 10 * time.Millisecond

// containerStart returns when the oldest process in the container of a process started, rounded up. The start of its pod
// would not do: images are pulled and init containers fill volumes after that.
func containerStart(pid int, pids []int, end time.Duration) (started time.Time, found bool) {
	network, container := networkOf(pid), containerIDOf(pid)
	oldest, found := startOf(pid)
	if !found {
		return started, false
	}
	for _, other := range pids { // an incomplete list errs towards a later start, and so towards no finding
		if threadTime() > end {
			break
		}
		if networkOf(other) != network {
			continue
		}
		if start, runs := startOf(other); runs && start < oldest && containerIDOf(other) == container {
			oldest = start
		}
	}
	return afterBoot(oldest + tick)
}

// Started returns when a process started, rounded up. It is zero if the process has ended.
func Started(pid int) (started time.Time) {
	if start, runs := startOf(pid); runs {
		started, _ = afterBoot(start + tick)
	}
	return started
}

// afterBoot converts a result of startOf.
func afterBoot(start time.Duration) (started time.Time, found bool) {
	var uptime unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime) != nil {
		return started, false
	}
	return time.Now().Add(start - time.Duration(uptime.Nano())), true
}

// networkOf names the network namespace of a process, or returns "" if it has ended.
func networkOf(pid int) string {
	link, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	return link
}

// startOf returns the time from the boot to the start of a process, which is field 22 of proc_pid_stat(5).
func startOf(pid int) (start time.Duration, runs bool) {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)) // empty if the process has ended
	text := string(data)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) // from field 3; the name before it may contain anything
	const index = 22 - 3
	if len(fields) <= index {
		return 0, false
	}
	ticks, err := strconv.ParseInt(fields[index], 10, 64)
	return time.Duration(ticks) * tick, err == nil
}
