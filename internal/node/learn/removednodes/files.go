package removednodes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// dir has a file for each life.
func (l *Tracker) dir() string { return filepath.Join(l.env.Config.StateDir, "history", "nodes") }

// Restore reads the stored lives. Other nodes have copies of those that are damaged.
func (l *Tracker) Restore() {
	if l.env.Config.History.Days == 0 {
		return
	}
	entries, _ := os.ReadDir(l.dir()) // a new node has none
	var list []Life
	for _, entry := range entries {
		var life Life
		path := filepath.Join(l.dir(), entry.Name())
		text, err := os.ReadFile(path)
		if err = cmp.Or(err, json.Unmarshal(text, &life), life.check()); err != nil {
			l.env.Log.Warn("summary of a node not restored", "file", path, "err", err)
			_ = os.Remove(path)
			continue
		}
		list = append(list, life)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, life := range list {
		l.putLocked(life)
	}
}

// save writes the lives that have changed.
func (l *Tracker) save() {
	l.saving.Lock()
	defer l.saving.Unlock()
	l.mu.Lock()
	changed := map[key]Life{}
	for k := range l.dirty {
		changed[k] = l.lives[k]
	}
	clear(l.dirty)
	l.mu.Unlock()

	var failure error
	for k, life := range changed {
		if err := l.write(k, life); err != nil {
			failure = err
			l.mu.Lock()
			if life.Node != "" { // a file that remains expires after the next start
				l.dirty[k] = true
			}
			l.mu.Unlock()
		}
	}
	l.env.Health.WarnIf("lives", failure != nil, "the summaries of other nodes' histories are not stored: %v", failure)
}

// write stores a life, or removes the file for the zero value.
func (l *Tracker) write(k key, life Life) error {
	path := filepath.Join(l.dir(), fmt.Sprintf("%016x.json", hash(fmt.Sprint(k))))
	if life.Node == "" {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	text, err := json.Marshal(life)
	if err = cmp.Or(err, os.MkdirAll(l.dir(), 0o700)); err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o600)
}
