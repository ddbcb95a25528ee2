package docker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// Level is the severity of a [Finding].
type Level int

const (
	OK      Level = iota
	Warning       // containers get their rules after they start
	Failure       // the installation is missing or damaged
)

// Finding is one fact about the wrapper.
type Finding struct {
	Level        Level
	Text, Remedy string
}

// Check reports whether Docker uses the wrapper, and which running containers bypass it.
func (d *Daemon) Check(ctx context.Context) []Finding {
	const install = "bulkhead-cni install"
	active, err := d.info(ctx)
	if err != nil {
		return []Finding{{Warning, err.Error(), "run this command as root, and check that dockerd responds"}}
	}
	if active.DefaultRuntime != runtimeName {
		_, s, err := readSettings(d.settingsFile())
		if err == nil {
			_, err = d.scriptFor(s)
		}
		if errors.Is(err, ErrUnsupported) {
			text, remedy, _ := strings.Cut(err.Error(), "; ")
			return []Finding{{Warning, text, remedy}}
		}
		return []Finding{{Warning, "Docker does not wait for rules, so the first packets of its containers are not filtered", install}}
	}
	path := scriptFile(d.settingsFile())
	if err := checkScript(path); err != nil {
		return []Finding{{Failure, err.Error(), install}}
	}
	out := []Finding{{OK, "Docker starts new containers through " + path, ""}}
	all, err := readContainers(active.DockerRootDir)
	if err != nil {
		return append(out, Finding{Warning, "the runtimes of existing containers are not known: " + err.Error(), "run this command as root"})
	}
	return append(out, olderContainers(all)...)
}

// checkScript returns an error unless the script calls a program that exists.
func checkScript(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%w, so Docker cannot start containers", err)
	}
	if !wrapBlock.Match(text) {
		return fmt.Errorf("%s does not call bulkhead-cni", path)
	}
	if m := programLine.FindSubmatch(text); m != nil {
		if _, err := os.Stat(string(m[1])); err != nil {
			return fmt.Errorf("%w, so Docker does not wait for rules", err)
		}
	}
	return nil
}

// olderContainers returns one finding for each command that recreates containers with another runtime.
func olderContainers(all []container) (out []Finding) {
	var commands []string
	names := map[string][]string{}
	for _, c := range all {
		if c.State.Running && c.hasNetwork() && c.HostConfig.Runtime != runtimeName {
			command := c.recreateCommand()
			if names[command] == nil {
				commands = append(commands, command)
			}
			names[command] = append(names[command], c.name())
		}
	}
	for _, command := range commands {
		text := fmt.Sprintf("%s: created before the installation or with another runtime, so the first packets after each start are not filtered",
			strings.Join(names[command], ", "))
		out = append(out, Finding{Warning, text, command})
	}
	return out
}
