package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
)

// Level is the severity of a [Finding].
type Level int

const (
	OK      Level = iota
	Risk          // containers start and wait for their rules, but depend on daemon.json or have lost their network
	Warning       // a setup that cannot be checked, or cannot wait for rules
	Failure       // containers do not start, or start without waiting for their rules
)

// Finding is one fact about how Docker starts containers.
type Finding struct {
	Level        Level
	Text, Remedy string
}

const (
	installCommand = "bulkhead-cni install"
	restartCommand = "systemctl restart docker, which restarts its containers too"
)

// Check reports whether Docker waits for rules, which containers bypass that, which depend on daemon.json, and which have
// lost a shared network.
func (d *Daemon) Check(ctx context.Context) []Finding {
	h, err := d.inspect(ctx)
	if err != nil {
		return []Finding{{Warning, err.Error(), "run this command as root, and check that dockerd responds"}}
	}
	all, err := readContainers(h.active.DockerRootDir)
	if err != nil {
		return []Finding{{Warning, "the runtimes of Docker's containers are not known: " + err.Error(), "run this command as root"}}
	}
	waits := map[string]bool{} // by runtime; cached, because the check runs the runtime
	runtimeWaits := func(name string) bool {
		if _, known := waits[name]; !known {
			isWorkingScript := name == runtimeName && checkScript(h.scriptFile()) == nil
			waits[name] = isWorkingScript || h.reachesWrapper(ctx, h.command(name))
		}
		return waits[name]
	}
	out := append(h.checkRegistration(all), checkCutOff(all)...)
	if !runtimeWaits(h.active.DefaultRuntime) {
		return append(out, h.bypassed())
	}
	if h.active.DefaultRuntime == runtimeName {
		text := fmt.Sprintf("Docker starts new containers through %s; "+registrationRisk, h.scriptFile(), h.settingsFile())
		out = append(out, Finding{OK, text, ""})
	} else {
		out = append(out, Finding{OK, "Docker starts containers through " + wrapperFile, ""})
	}
	var bypassing []container
	for _, c := range all {
		if c.State.Running && c.hasNetwork() && !runtimeWaits(c.HostConfig.Runtime) {
			bypassing = append(bypassing, c)
		}
	}
	const late = "created with a runtime that does not wait for rules, so the first packets after each start are not filtered"
	return append(out, recreateFindings(Failure, late, bypassing, all)...)
}

// bypassed explains why the default runtime does not wait for rules.
func (h *host) bypassed() Finding {
	const text = "Docker does not wait for rules, so the first packets of its containers are not filtered"
	obstacle := h.obstacle()
	_, command := h.ownRuntime()
	// Whether the wrapper works is certain only after it is installed.
	wrapperMayWork := obstacle == "" && !h.isSnap() && command != nil && !h.Installed()
	var unsupported *unsupportedError
	if errors.As(h.checkRegistrable(), &unsupported) && !wrapperMayWork {
		if h.Installed() {
			return Finding{Failure, unsupported.problem(), unsupported.remedy}
		}
		return Finding{Warning, unsupported.problem(), unsupported.remedy}
	}
	switch {
	case h.settings.defaultRuntime() == runtimeName && h.active.DefaultRuntime != runtimeName:
		return Finding{Failure, text + ": dockerd has not loaded " + h.settingsFile(), restartCommand}
	case !h.Installed() && obstacle == "":
		return Finding{Failure, text, installCommand}
	}
	cause := cmp.Or(obstacle, fmt.Sprintf("its default runtime %q does not reach bulkhead-cni", h.active.DefaultRuntime))
	return Finding{Failure, text + ": " + cause, installCommand}
}

// checkRegistration reports the containers that depend on the registered script.
func (h *host) checkRegistration(all []container) []Finding {
	users := usersOfScript(all)
	isDefault := h.active.DefaultRuntime == runtimeName
	if len(users) == 0 && !isDefault {
		return nil
	}
	affected := cmp.Or(names(users), "new containers") + `: cannot start without the runtime "bulkhead"`
	if _, err := os.Stat(h.scriptFile()); err != nil {
		return []Finding{{Failure, fmt.Sprintf("%s: %v", affected, err), installCommand}}
	}
	switch {
	case !h.settings.registered():
		return []Finding{{Failure, fmt.Sprintf("%s, whose entry in %s is missing", affected, h.settingsFile()),
			installCommand + ", then start those that are down; add the entry to the tool that writes the file"}}
	case h.active.Runtimes[runtimeName] == nil:
		return []Finding{{Failure, affected + ", which dockerd has not loaded", restartCommand}}
	case isDefault && h.settings.defaultRuntime() != runtimeName:
		text := fmt.Sprintf(registrationRisk+"; new containers get it until dockerd restarts", h.settingsFile())
		return []Finding{{Risk, text, restartCommand}}
	case isDefault: // Check reports this case
		return nil
	}
	return recreateFindings(Risk, fmt.Sprintf(registrationRisk, h.settingsFile()), users, all)
}
