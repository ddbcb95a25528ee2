// Package downtime has the files through which the programs of a node work together while its daemon is down: the
// emergency switch, the grace period, the quarantines, the starts that failed, and the settings that the switch needs if the
// configuration is broken.
//
// The files lie beside the daemon's socket. They can make containers start without rules, so each counts only if root or
// the reader wrote it, in this boot, and no daemon of an earlier release, which ignores it, has run since.
package downtime

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// Files are the files of the daemon that has this socket.
type Files string

// The suffixes of the socket's path.
const (
	heartbeatSuffix = ".heartbeat"
	requestSuffix   = ".switch-request"
	switchSuffix    = ".switch"
	settingsSuffix  = ".settings"
	graceSuffix     = ".grace"
	failedSuffix    = ".failed"

	quarantinesSuffix = ".quarantines"
	frozenSuffix      = ".frozen"
)

// heartbeatSlack is how long [Files.Beat] may take.
const heartbeatSlack = 5 * time.Second

func (f Files) path(suffix string) string { return string(f) + suffix }

// Beat records that a daemon is watching the rules. Daemons of all releases write the heartbeat, but only those that know
// the other files renew them with it.
func (f Files) Beat(now time.Time) error {
	for _, suffix := range []string{requestSuffix, switchSuffix, settingsSuffix, graceSuffix, quarantinesSuffix} {
		_ = os.Chtimes(f.path(suffix), now, now) // most of them do not exist
	}
	return os.WriteFile(f.path(heartbeatSuffix), []byte(now.Format(time.RFC3339)), 0o644)
}

// LastBeat returns the time of the last heartbeat, or zero.
func (f Files) LastBeat() time.Time {
	text, _ := os.ReadFile(f.path(heartbeatSuffix))
	at, _ := time.Parse(time.RFC3339, string(text))
	return at
}

// NoteFrozen records that the daemon has not responded. The note only saves time, so an error is ignored.
func (f Files) NoteFrozen() { _ = f.write(f.path(frozenSuffix), true) }

// WasFrozen reports whether [Files.NoteFrozen] was called since the last heartbeat.
func (f Files) WasFrozen() bool {
	noted, ok := read(f.path(frozenSuffix), new(bool))
	return ok && noted.After(f.LastBeat())
}

// Settings are what the emergency switch needs to know of the daemon.
type Settings struct {
	Node       string `json:"node"`
	Holder     string `json:"holder,omitempty"`
	Docker     string `json:"docker,omitempty"`
	NetNS      uint64 `json:"netns,omitempty"` // the cookie of the daemon's network namespace; 0 if it is unknown
	Clustered  bool   `json:"clustered,omitempty"`
	SignedOnly bool   `json:"signedOnly,omitempty"` // the daemon refuses a switch without a signature
}

// PutSettings stores the settings of a daemon that has started.
func (f Files) PutSettings(s Settings) error { return f.write(f.path(settingsSuffix), s) }

// Settings returns the settings of the last daemon.
func (f Files) Settings() (s Settings, found bool) {
	found = f.readCurrent(settingsSuffix, &s)
	return s, found
}

// envelope ties a value to one boot, because the socket's directory need not be a tmpfs.
type envelope struct {
	Boot  string `json:"boot"`
	Value any    `json:"value"`
}

func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

func (f Files) write(path string, value any) error {
	text, err := json.Marshal(envelope{bootID(), value})
	if err == nil {
		err = atomicfile.Options{NoSync: true}.Write(path, text, 0o600)
	}
	if beat := f.LastBeat(); err == nil && beat.After(time.Now()) { // the clock was set back
		err = os.Chtimes(path, beat, beat)
	}
	return err
}

// read decodes a file, and returns when it was written or renewed. It fails for a file that others could have written.
func read(path string, value any) (modified time.Time, ok bool) {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || !isTrusted(info) {
		return time.Time{}, false
	}
	e := envelope{Value: value}
	text, err := os.ReadFile(path)
	return info.ModTime(), err == nil && json.Unmarshal(text, &e) == nil && e.Boot == bootID()
}

// readCurrent is like read, but also fails for a file that the last heartbeat did not renew.
func (f Files) readCurrent(suffix string, value any) bool {
	modified, ok := read(f.path(suffix), value)
	return ok && f.LastBeat().Sub(modified) < heartbeatSlack
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
