// Package cgroups finds the control groups of containers, by which nftables can tell their sockets from those of the node.
//
// It looks at the unified hierarchy as the node's first process does. The daemon's own view may begin at its container.
package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// MaxLevel is the deepest level at which [Find] looks. The root has level 0.
const MaxLevel = 4

// Groups has the IDs of control groups, each of which stands for its descendants too.
type Groups struct {
	Pods       []uint64 // the parents that the kubelet keeps for all pods
	Containers []uint64 // the containers of other engines, or their common parent
}

var (
	// podParent matches the kubelet's names under the drivers cgroupfs and systemd.
	podParent = regexp.MustCompile(`^(kubepods|(.+-)?kubepods\.slice)$`)
	// container matches the parents of Docker and Podman under cgroupfs, and the name that all engines give a container.
	container = regexp.MustCompile(`^(docker|libpod_parent|([a-z-]+-)?[0-9a-f]{64}(\.scope)?)$`)
)

// Find returns the groups that have containers now. It omits any that contains the node's first process, as where the node
// is itself a container.
func Find() (Groups, error) {
	root, err := mountPoint()
	if err != nil {
		return Groups{}, err
	}
	first, err := pathOf("1")
	if err != nil {
		return Groups{}, err
	}
	var found Groups
	found.search(root, "/", first, 1)
	return found, nil
}

// search adds the groups below dir, whose children have a level. first is the group of the node's first process.
func (g *Groups) search(root, dir, first string, level int) {
	entries, _ := os.ReadDir(root + dir) // a group can be removed at any time
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		child := path.Join(dir, e.Name())
		hasNode := strings.HasPrefix(first+"/", child+"/")
		isUnit := strings.HasSuffix(child, ".service") || strings.HasSuffix(child, ".scope")
		switch {
		case !hasNode && podParent.MatchString(e.Name()):
			g.Pods = appendIfUsed(g.Pods, root+child)
		case !hasNode && container.MatchString(e.Name()):
			g.Containers = appendIfUsed(g.Containers, root+child)
		case level < MaxLevel && (hasNode || !isUnit):
			g.search(root, child, first, level+1)
		case level < MaxLevel:
			g.searchUnit(root + child)
		}
	}
}

// searchUnit adds the container of a unit that Quadlet has generated. Its other processes belong to the node.
func (g *Groups) searchUnit(dir string) {
	entries, _ := os.ReadDir(dir) // as in search
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "libpod-payload-") && container.MatchString(e.Name()) {
			g.Containers = appendIfUsed(g.Containers, path.Join(dir, e.Name()))
		}
	}
}

// appendIfUsed appends the ID of a group that has processes. Beside cgroup v1, a runtime may leave its groups empty.
func appendIfUsed(ids []uint64, dir string) []uint64 {
	events, _ := os.ReadFile(dir + "/cgroup.events")
	if id, err := idOf(dir); err == nil && strings.Contains(string(events), "populated 1") {
		return append(ids, id)
	}
	return ids
}

// Own returns the ancestor of this process's group at level 1, or else the root.
func Own() (id uint64, level int, err error) {
	root, err := mountPoint()
	if err != nil {
		return 0, 0, err
	}
	own, err := pathOf("self")
	if err != nil {
		return 0, 0, err
	}
	top, _, _ := strings.Cut(own[1:], "/")
	if top != "" {
		level = 1
	}
	id, err = idOf(root + "/" + top)
	return id, level, err
}

// idOf returns the ID of a group, which is the number of its inode. The kernel never uses it again.
func idOf(dir string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return 0, fmt.Errorf("%s: %w", dir, err)
	}
	return st.Ino, nil
}

// mountPoint prefers the mount of the node's first process. Without access to it, the daemon's own has to do.
func mountPoint() (string, error) {
	for _, root := range []string{"/proc/1/root", ""} {
		for _, dir := range []string{root + "/sys/fs/cgroup", root + "/sys/fs/cgroup/unified"} {
			var fs unix.Statfs_t
			if unix.Statfs(dir, &fs) == nil && fs.Type == unix.CGROUP2_SUPER_MAGIC {
				return dir, nil
			}
		}
	}
	return "", errors.New("the daemon finds no cgroup v2 hierarchy")
}

// pathOf returns the group of a process.
func pathOf(pid string) (string, error) {
	var text []byte
	err := AsNode(func() (err error) {
		text, err = os.ReadFile("/proc/" + pid + "/cgroup")
		return err
	})
	for line := range strings.Lines(string(text)) {
		p, found := strings.CutPrefix(strings.TrimSpace(line), "0::")
		switch {
		case found && strings.HasPrefix(p, "/.."):
			return "", errors.New("the daemon cannot leave its private cgroup namespace")
		case found:
			return p, nil
		}
	}
	return "", errors.Join(fmt.Errorf("process %s is in no group of cgroup v2", pid), err)
}

// AsNode calls f in the cgroup namespace of the node's first process, or in the current one if it cannot enter that. The
// kernel counts the levels in a rule from the root of its writer's namespace.
func AsNode(f func() error) error {
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/cgroup")
	if err == nil {
		defer own.Close()
		err = enter("/proc/1/ns/cgroup")
	}
	entered := err == nil

	err = f()

	// A thread that cannot return stays locked, and ends with its goroutine.
	if !entered || unix.Setns(int(own.Fd()), unix.CLONE_NEWCGROUP) == nil {
		runtime.UnlockOSThread()
	}
	return err
}

func enter(namespace string) error {
	file, err := os.Open(namespace)
	if err != nil {
		return err
	}
	defer file.Close()
	return unix.Setns(int(file.Fd()), unix.CLONE_NEWCGROUP)
}
