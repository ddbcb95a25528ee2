package install

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// leavingMark is the name of a marker file in a plugin directory. It shows that the plugin was uninstalled, and that its
// program remains only to handle DEL for existing containers. The file has one line for each DEL since the uninstallation.
// It is locked while the plugin is being installed or removed.
const leavingMark = ".bulkhead-cni-leaving"

// lockMark opens and locks the mark in a plugin directory. If there is none, it returns fs.ErrNotExist, unless flags
// include os.O_CREATE.
func (h host) lockMark(dir string, flags int) (*os.File, error) {
	path, err := h.entry(filepath.Join(dir, leavingMark))
	if err != nil {
		return nil, err
	}
	for {
		f, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|flags, 0o644)
		if err != nil {
			return nil, fmt.Errorf("%w%s", named(err, filepath.Join(dir, leavingMark)), advice(err))
		}
		var st unix.Stat_t
		if err := errors.Join(unix.Flock(int(f.Fd()), unix.LOCK_EX), unix.Fstat(int(f.Fd()), &st)); err != nil {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), f.Close())
		}
		if st.Nlink > 0 {
			return f, nil
		}
		_ = f.Close() // removed while waiting for the lock
	}
}

// unanswered returns the attachments whose DEL is not recorded in the marker file. libcni's cache is not sufficient: it
// keeps an entry until the DEL of the whole chain has ended, so each of several concurrent DELs would see the others as
// pending.
func unanswered(attachments []Attachment, mark *os.File) ([]Attachment, error) {
	text, err := io.ReadAll(io.NewSectionReader(mark, 0, math.MaxInt64))
	lines := strings.Split(string(text), "\n")
	recorded := func(a Attachment) bool { return slices.Contains(lines, a.ContainerID+" "+a.IfName) }
	return slices.DeleteFunc(attachments, recorded), err
}

// removeUnused removes the plugin from a directory. It first waits for running DELs to end. If the DEL of some
// attachments may still call the plugin, it keeps the plugin, leaves a marker file and returns those attachments.
func (h host) removeUnused(dir string, wait time.Duration) (pending []Attachment, err error) {
	file := filepath.Join(dir, pluginName)
	remove := func() error { return errors.Join(h.remove(file), h.remove(filepath.Join(dir, leavingMark))) }
	if !h.remembersChains() {
		return nil, remove()
	}
	mark, err := h.lockMark(dir, os.O_CREATE)
	if err != nil {
		return nil, err
	}
	defer mark.Close()
	time.Sleep(wait)
	pending, err = unanswered(h.attachments(), mark)
	if err != nil {
		return pending, err
	}
	if len(pending) > 0 && h.there(file) { // if the plugin is missing, the last DEL has already removed it
		return pending, nil
	}
	return nil, remove()
}

// Funcs returns the plugin's commands for skel. After uninstallation, the last DEL that needs the plugin removes it.
func Funcs() skel.CNIFuncs {
	verbs := cni.Funcs()
	verbs.Del = func(args *skel.CmdArgs) error {
		err := cni.Del(args)
		lastDel(args.ContainerID, args.IfName)
		return err
	}
	return verbs
}

// lastDel removes this program if it is uninstalled and no other container's DEL will call it.
func lastDel(containerID, ifName string) {
	self, err := filepath.Abs(os.Args[0]) // not os.Executable: the runtime's folder may have a link to it
	if err != nil {
		return
	}
	h := host{}
	mark, err := h.lockMark(filepath.Dir(self), 0)
	if err != nil {
		return // the plugin is still installed
	}
	defer mark.Close()
	if _, err := fmt.Fprintln(mark, containerID, ifName); err != nil {
		return
	}
	if pending, err := unanswered(h.attachments(), mark); err != nil || len(pending) > 0 {
		return
	}
	if err := os.Remove(self); err == nil {
		_ = os.Remove(mark.Name())
	}
}
