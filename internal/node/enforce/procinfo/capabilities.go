package procinfo

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Capabilities is a set of capabilities, with a bit for each.
type Capabilities uint64

// Network returns the names of those with which a process can bypass the rules of its network namespace.
func (c Capabilities) Network() (names []string) {
	if c&(1<<unix.CAP_NET_RAW) != 0 {
		names = append(names, "NET_RAW")
	}
	if c&(1<<unix.CAP_NET_ADMIN) != 0 {
		names = append(names, "NET_ADMIN")
	}
	return names
}

// CapabilitiesIn returns the capabilities that the processes of some network namespaces have or can gain, by the path of
// the namespace. It omits a namespace in which it sees no process. proc is the mount point of procfs.
func CapabilitiesIn(proc string, namespaces []string) map[string]Capabilities {
	paths := map[uint64]string{}
	for _, path := range namespaces {
		var st unix.Stat_t
		if unix.Stat(path, &st) == nil {
			paths[st.Ino] = path
		}
	}
	if len(paths) == 0 {
		return nil
	}

	out := map[string]Capabilities{}
	entries, _ := os.ReadDir(proc) // errors here and below mean that a process is hidden or has ended
	for _, entry := range entries {
		var st unix.Stat_t
		dir := filepath.Join(proc, entry.Name())
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		isInWorkload := unix.Stat(dir+"/ns/net", &st) == nil && paths[st.Ino] != ""
		if !isInWorkload {
			continue
		}
		if status, err := os.ReadFile(dir + "/status"); err == nil {
			if c, counts := capabilitiesOf(string(status)); counts {
				out[paths[st.Ino]] |= c
			}
		}
	}
	return out
}

// capabilitiesOf reads the status file of a process (proc_pid_status(5)). A pod's pause process does not count: it runs no
// code of the pod, and no setting of the pod drops its capabilities.
func capabilitiesOf(status string) (c Capabilities, counts bool) {
	fields := map[string]string{}
	for line := range strings.Lines(status) {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = strings.TrimSpace(value)
	}
	set := fields["CapBnd"] // a setuid program or one with file capabilities grants these
	if fields["NoNewPrivs"] == "1" {
		set = fields["CapPrm"]
	}
	bits, err := strconv.ParseUint(set, 16, 64)
	return Capabilities(bits), err == nil && fields["Name"] != "pause"
}
