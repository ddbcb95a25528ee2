package attach

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

const (
	// missedStartsFile, in the state directory, has an ID on each line. It outlasts the records of the workloads, which end
	// with each stop of a container.
	missedStartsFile = "missed-starts"
	// maxMissedStarts limits those IDs. The oldest are dropped.
	maxMissedStarts = 4096
)

// missedStarts has the IDs of the containers that were already running when they were found.
type missedStarts struct {
	mu  sync.Mutex
	ids []string // nil until the file has been read
}

// isOnlyRestart reports whether an attachment is a later start of a container whose first start was not seen. It remembers
// a container that is already running, because Docker, Podman and nerdctl keep its ID and its files when they restart it.
func (h *Handler) isOnlyRestart(a *attachment) bool {
	m := &h.missedStarts
	m.mu.Lock()
	defer m.mu.Unlock()
	file := filepath.Join(h.cfg.StateDir, missedStartsFile)
	if m.ids == nil {
		text, _ := os.ReadFile(file) // it exists only after an adoption
		m.ids = append([]string{}, strings.Fields(string(text))...)
	}
	missed := slices.Contains(m.ids, a.ContainerID)

	if a.startSeen || a.justStarted {
		created := a.container.RestartOf // it may have been stopped during the installation
		return missed || !created.IsZero() && created.Before(h.dockerSince())
	}
	if !missed && slices.Contains([]string{fromDocker, fromPodman, fromNerdctl}, a.container.Source) {
		m.ids = append(m.ids[max(0, len(m.ids)+1-maxMissedStarts):], a.ContainerID)
		if err := (atomicfile.Options{NoSync: true}).Write(file, []byte(strings.Join(m.ids, "\n")+"\n"), 0o600); err != nil {
			h.log.Warn("missed start not stored", "workload", a.ContainerID, "err", err)
		}
	}
	return false
}
