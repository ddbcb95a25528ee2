package docker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// retire ends a registration that the wrapper has replaced. The script stays, because the template of another tool may
// name it, and its entry stays or returns while containers name it.
func (in Installer) retire(ctx context.Context, h *host, c invocation) (changed bool, err error) {
	all, err := readContainers(h.active.DockerRootDir)
	if err != nil {
		return false, err
	}
	needed := len(usersOfScript(all)) > 0
	if _, err := os.Stat(h.scriptFile()); err != nil && !needed && !h.settings.registered() {
		return false, nil // there is no registration to end
	}
	previous := readPrevious(h.scriptFile())
	if command := h.command(previous); command != nil && previous != runtimeName { // otherwise only the script knows its runtime
		if changed, err = in.updateScript(ctx, h, registeredText(c, previous, command)); err != nil {
			return false, err
		}
	}
	if in.Scope == OnlyScripts {
		return changed, nil
	}
	if needed && !h.settings.registered() {
		h.settings.register(h.scriptFile())
		restored, err := in.activate(ctx, h, func(i info) bool { return i.Runtimes[runtimeName] != nil })
		changed = changed || restored
		if err != nil {
			return changed, err
		}
	}
	restored, whyNeeded, err := in.restoreSettings(ctx, in.readBackup())
	if whyNeeded != "" {
		fmt.Fprintf(in.Out, "warning: "+registrationRisk+": %s\n", h.settingsFile(), quote.Text(whyNeeded))
	}
	return changed || restored, err
}

// unregister restores daemon.json. While containers name the script, it stays registered and only calls the real runtime.
func (in Installer) unregister(ctx context.Context) error {
	b := in.readBackup()
	path := scriptFile(b.SettingsFile)
	if _, err := os.Stat(path); err != nil && b.DataRoot == "" {
		return nil // it was never registered
	}
	if !in.DryRun {
		if err := disarm(path); err != nil { // from here on, containers start without the daemon
			return err
		}
	}
	_, whyNeeded, err := in.restoreSettings(ctx, b)
	switch {
	case err != nil || in.DryRun:
		return err
	case whyNeeded != "":
		fmt.Fprintf(in.Out, "%s and its entry in runtimes stay, and only call the real runtime: %s\n", path, quote.Text(whyNeeded))
		return nil
	case in.pluginsNeedScript(b):
		fmt.Fprintf(in.Out, "%s stays, and only calls the real runtime: Docker's plugins use it until the host restarts\n", path)
		return nil
	}
	return errors.Join(remove(path), remove(in.backupFile()))
}

// readBackup returns the backup. Without one, only SettingsFile is set.
func (in Installer) readBackup() backup {
	var b backup
	if err := readJSON(in.backupFile(), &b); err != nil {
		b = backup{SettingsFile: defaultSettings}
	}
	if in.Daemon != nil {
		b.SettingsFile = in.Daemon.settingsFile()
	}
	return b
}

// restoreSettings restores the previous default runtime, and removes the script's entry unless it is still needed.
// whyNeeded is the reason in that case.
func (in Installer) restoreSettings(ctx context.Context, b backup) (changed bool, whyNeeded string, err error) {
	before, s, err := readSettings(b.SettingsFile)
	if err != nil {
		return false, "", err
	}
	if s.defaultRuntime() == runtimeName {
		s.setDefaultRuntime(readPrevious(scriptFile(b.SettingsFile)))
	}
	if in.DryRun {
		if !s.equal(before) {
			fmt.Fprintf(in.Out, "would restore the default runtime in %s\n", b.SettingsFile)
		}
		return false, "", nil
	}
	whyNeeded = in.release(ctx, b, s)
	if whyNeeded == "" {
		s.unregister()
	}
	// An existing text with the same settings is preferred, because it has the user's formatting.
	after := s.text()
	switch {
	case s.equal(before):
		after = before
	case b.DataRoot != "" && s.equal(b.Original):
		after = b.Original
	}
	if current, _ := os.ReadFile(b.SettingsFile); !bytes.Equal(current, after) { // release may have written it too
		err = writeSettings(b.SettingsFile, after)
	}
	changed = !s.equal(before)
	if changed && err == nil {
		fmt.Fprintf(in.Out, "%s: restored\n", b.SettingsFile)
	}
	return changed, whyNeeded, err
}

// pluginsNeedScript reports whether Docker's managed plugins may call the script. They get the runtime that was the
// default when dockerd started, whatever it has loaded since, and with live-restore they outlive that dockerd.
func (in Installer) pluginsNeedScript(b backup) bool {
	plugins, _ := filepath.Glob(filepath.Join(b.DataRoot, "plugins/*/config.json")) // a bad pattern matches nothing
	if in.Daemon == nil {
		return len(plugins) > 0
	}
	return in.Daemon.started.After(b.Since)
}

// release makes dockerd stop using the script for new containers. It returns why the script is still needed, or "".
func (in Installer) release(ctx context.Context, b backup, s settings) string {
	if in.Daemon != nil {
		active, err := queryInfo(ctx, defaultSocket)
		if err == nil && active.DefaultRuntime == runtimeName {
			err = in.resetDefault(ctx, active, s)
		}
		if err != nil {
			return "new containers still get this runtime: " + err.Error()
		}
		b.DataRoot = active.DockerRootDir
	}
	if b.DataRoot == "" {
		return "dockerd is stopped, so its containers are not known"
	}
	all, err := readContainers(b.DataRoot)
	if err != nil {
		return err.Error()
	}
	if users := usersOfScript(all); len(users) > 0 {
		return "these containers need it until they are recreated: " + names(users)
	}
	return ""
}

// resetDefault has dockerd load s. Nothing but a reload or a restart changes its default runtime, and until then each new
// container names the script and depends on its entry. A reload ignores a missing key, so the file names the default
// runtime meanwhile.
func (in Installer) resetDefault(ctx context.Context, active info, s settings) error {
	if !active.reloadsSafely() {
		return errNeedsRestart
	}
	previous := s.defaultRuntime()
	defer s.setDefaultRuntime(previous)
	s.setDefaultRuntime(cmp.Or(previous, "runc"))
	if err := writeSettings(in.Daemon.settingsFile(), s.text()); err != nil {
		return err
	}
	if err := in.Daemon.reload(ctx, active, func(i info) bool { return i.DefaultRuntime != runtimeName }); err != nil {
		return err
	}
	fmt.Fprintf(in.Out, "reloaded dockerd, so that new containers no longer depend on the runtime %q\n", runtimeName)
	return nil
}

// usersOfScript returns the containers that name the registered script as their runtime.
func usersOfScript(all []container) (out []container) {
	for _, c := range all {
		if c.HostConfig.Runtime == runtimeName {
			out = append(out, c)
		}
	}
	return out
}

func names(list []container) string {
	var out []string
	for _, c := range list {
		out = append(out, c.name())
	}
	return strings.Join(out, ", ")
}
