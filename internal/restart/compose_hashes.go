package restart

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// composeTimeout limits the commands for one project.
const composeTimeout = 20 * time.Second

// A Checker decides which recreations are safe. It asks Compose about each project at most once. The zero value is ready for
// use, by one goroutine.
type Checker struct {
	unchanged map[string][]string // the result of unchangedServices, by invocation
}

// isUnchanged reports whether Compose would give the services of a recreation the settings that they have.
func (c *Checker) isUnchanged(r *api.Recreation) bool {
	if c.unchanged == nil {
		c.unchanged = map[string][]string{}
	}
	key := invocation(r)
	if _, wasAsked := c.unchanged[key]; !wasAsked {
		c.unchanged[key], _ = unchangedServices(r) // if Compose fails now, so would the recreation
	}

	for service := range r.Replicas {
		if !slices.Contains(c.unchanged[key], service) {
			return false
		}
	}
	return true
}

// unchangedServices returns the services of a project whose containers all have the hash of the present configuration.
func unchangedServices(r *api.Recreation) (services []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), composeTimeout)
	defer cancel()

	format := fmt.Sprintf("{{.Label %q}} {{.Label %q}} {{.ID}}", composeService, composeHash)
	listed, err := runDocker(ctx, nil, "ps", "--no-trunc", "--format", format,
		"--filter", "label="+composeProject+"="+r.Project, "--filter", "label="+composeOneOff+"=False")
	if err != nil {
		return nil, err
	}
	hashes, ids := map[string][]string{}, map[string]string{} // by service
	for line := range strings.Lines(string(listed)) {
		if fields := strings.Fields(line); len(fields) == 3 {
			hashes[fields[0]] = append(hashes[fields[0]], fields[1])
			ids[fields[0]] = fields[2]
		}
	}

	config, err := resolvedConfig(ctx, r, ids)
	if err != nil {
		return nil, err
	}
	present, err := runDocker(ctx, config, configCommand(r, []string{"-"}, "--hash", "*")...)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(present)) {
		service, hash, _ := strings.Cut(strings.TrimSpace(line), " ")
		if slices.Equal(slices.Compact(hashes[service]), []string{hash}) {
			services = append(services, service)
		}
	}
	return services, nil
}

// resolvedConfig returns a project's configuration as "up" hashes it. "config --hash" alone would not resolve the owner of a
// shared network to its container, and many releases would not read the env files of services (docker/compose#14001).
func resolvedConfig(ctx context.Context, r *api.Recreation, ids map[string]string) ([]byte, error) {
	text, err := runDocker(ctx, nil, configCommand(r, r.Files, "--format", "json")...)
	if err != nil {
		return nil, err
	}
	var config map[string]any
	if err := json.Unmarshal(text, &config); err != nil {
		return nil, err
	}

	services, _ := config["services"].(map[string]any)
	for _, value := range services {
		settings, _ := value.(map[string]any)
		mode, _ := settings["network_mode"].(string)
		if owner, isShared := strings.CutPrefix(mode, "service:"); isShared {
			settings["network_mode"] = "container:" + ids[owner]
		}
	}
	return json.Marshal(config)
}

func configCommand(r *api.Recreation, files []string, flags ...string) []string {
	return slices.Concat([]string{"compose"}, projectFlags(r, files), []string{"--profile", "*", "config"}, flags)
}

func runDocker(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, Docker, args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.WaitDelay = time.Second // Compose is a child process, which may keep the output open
	return cmd.Output()
}
