package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// registeredHead begins the script that daemon.json names.
const registeredHead = `#!/bin/sh
# Docker's runtime "bulkhead". Containers that were created with it cannot start without this file.
# Previous default-runtime: %s
`

var previousLine = regexp.MustCompile(`(?m)^# Previous default-runtime: (.*)$`)

// registrationRisk is printed wherever the registered script is in use.
const registrationRisk = `containers that name the runtime "bulkhead" do not start without its entry in %s, ` +
	"so tools that write that file must keep it"

// unsupportedError is [ErrUnsupported] with its cause, and the remedy if there is one.
type unsupportedError struct{ cause, remedy string }

func (e *unsupportedError) problem() string {
	return fmt.Sprintf("%v, because %s", ErrUnsupported, e.cause)
}

func (e *unsupportedError) Unwrap() error { return ErrUnsupported }

func (e *unsupportedError) Error() string {
	if e.remedy == "" {
		return e.problem()
	}
	return e.problem() + "; " + e.remedy
}

var errSnap = &unsupportedError{cause: "a snap cannot call bulkhead-cni", remedy: "install Docker from a package"}

// scriptFile is the path of the registered script, which lies beside daemon.json.
func scriptFile(settingsFile string) string {
	return filepath.Join(filepath.Dir(settingsFile), "bulkhead-runtime")
}

// readPrevious returns the default runtime that a registered script replaced.
func readPrevious(file string) string {
	text, _ := os.ReadFile(file) // without the script, Docker's own default applies
	if m := previousLine.FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}

// registeredText returns the script that wraps a runtime.
func registeredText(c invocation, previous string, command []string) []byte {
	return []byte(fmt.Sprintf(registeredHead, previous) + c.text(shellWords(command...), ""))
}

// backup has the data that Uninstall needs if dockerd is stopped, and to restore daemon.json byte for byte.
type backup struct {
	SettingsFile string    `json:"settingsFile"`
	DataRoot     string    `json:"dataRoot"`
	Original     []byte    `json:"original"` // nil if there was no daemon.json
	Since        time.Time `json:"since"`    // the first registration
}

func (in Installer) backupFile() string { return filepath.Join(in.StateDir, "docker.json") }

// checkRegistrable returns ErrUnsupported if the default runtime cannot be replaced in daemon.json.
func (h *host) checkRegistrable() error {
	if h.isSnap() {
		return errSnap
	}
	for _, name := range []string{"--default-runtime", "--add-runtime"} {
		if h.flag(name) != "" { // dockerd does not start if a setting is in both places
			return &unsupportedError{cause: "dockerd has the flag " + name, remedy: "move it to " + h.settingsFile()}
		}
	}
	if name, command := h.ownRuntime(); command == nil || name == runtimeName || strings.Contains(name, "\n") {
		// The script must name a real runtime to call, and records that name in a comment of one line.
		return &unsupportedError{cause: fmt.Sprintf("the default runtime %q has no path in %s", name, h.settingsFile())}
	}
	return nil
}

// register makes the registered script the default runtime. obstacle is why the wrapper does not suffice.
func (in Installer) register(ctx context.Context, h *host, c invocation, obstacle string) (changed bool, err error) {
	if h.settings.defaultRuntime() != runtimeName && in.Scope != Everything {
		if in.Scope == NoNewRisks {
			fmt.Fprintf(in.Out, "Docker does not wait for rules, because %s; run: bulkhead-cni install\n", obstacle)
		}
		return in.retire(ctx, h, c)
	}
	if err := h.checkRegistrable(); err != nil {
		return false, err
	}
	name, command := h.ownRuntime()
	changed, err = in.updateScript(ctx, h, registeredText(c, name, command))
	if err != nil || in.Scope == OnlyScripts {
		return changed, err
	}
	h.settings.register(h.scriptFile())
	h.settings.setDefaultRuntime(runtimeName)
	activated, err := in.activate(ctx, h, func(i info) bool { return i.DefaultRuntime == runtimeName })
	if activated || in.DryRun {
		fmt.Fprintf(in.Out, "%s is the default runtime for new containers, because %s\n", h.scriptFile(), obstacle)
		fmt.Fprintf(in.Out, "warning: "+registrationRisk+"\n", h.settingsFile())
	}
	return changed || activated, err
}

func (in Installer) updateScript(ctx context.Context, h *host, text []byte) (changed bool, err error) {
	switch {
	case hasText(h.scriptFile(), text):
		return false, nil
	case in.DryRun:
		fmt.Fprintf(in.Out, "would write %s\n", h.scriptFile())
		return false, nil
	}
	if err := writeScript(ctx, h.scriptFile(), text, h.searchPath); err != nil {
		return false, err
	}
	fmt.Fprintf(in.Out, "%s: written\n", h.scriptFile())
	return true, nil
}

// activate writes the settings of h, and has dockerd load them unless loaded holds already. If dockerd refuses, the file
// is restored.
func (in Installer) activate(ctx context.Context, h *host, loaded func(info) bool) (changed bool, err error) {
	file := h.settingsFile()
	changed = !h.settings.equal(h.original)
	if in.DryRun {
		if changed {
			fmt.Fprintf(in.Out, "%s", diff.Diff(file, h.original, file, h.settings.text()))
		}
		return false, nil
	}
	if changed {
		if err := in.saveBackup(backup{file, h.active.DockerRootDir, h.original, time.Now()}); err != nil {
			return false, err
		}
		if err := writeSettings(file, h.settings.text()); err != nil {
			return false, err
		}
	}
	if loaded(h.active) {
		return changed, nil
	}
	err = h.reload(ctx, h.active, loaded)
	switch {
	case errors.Is(err, errNeedsRestart): // the file stays, and takes effect at the restart
		fmt.Fprintf(in.Out, "%s: %v\n", file, err)
	case err != nil:
		return false, errors.Join(err, writeSettings(file, h.original))
	}
	return true, nil
}

// saveBackup stores b, but keeps the first original of a file that is registered already.
func (in Installer) saveBackup(b backup) error {
	var first backup
	if err := readJSON(in.backupFile(), &first); err == nil {
		b.Since = first.Since
		if old, err := parseSettings(b.Original); err == nil && old.registered() {
			b.Original = first.Original
		}
	}
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(in.StateDir, 0o700), atomicfile.Write(in.backupFile(), text, 0o600))
}
