package install

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// printNextSteps says how to go on from a first installation. It prints nothing if the daemon does not answer, or if it
// has policies or follows Kubernetes.
func (o Options) printNextSteps(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, daemonWait)
	defer cancel()
	client := api.NewClient(o.Socket)
	defer client.Close()
	status, err := client.Status(ctx)
	if err != nil || status.Kubernetes != nil || status.Policies > 0 {
		return
	}
	workloads, err := client.Workloads(ctx)
	if err != nil {
		return
	}
	workloads = slices.DeleteFunc(workloads, func(w api.Workload) bool { return !w.Local || w.HostNetwork })

	containers := "new containers"
	if len(workloads) > 0 {
		containers = count.Of(len(workloads), "container", "containers")
	}
	fmt.Fprintf(o.Out, "Bulkhead is learning the calls of %s. Nothing is blocked.\n", containers)
	if commands := restartCommands(workloads); len(commands) > 0 {
		fmt.Fprintf(o.Out, "Restart them at a quiet time, so that it sees the calls they make at startup:\n  %s\n", strings.Join(commands, "\n  "))
	}
	fmt.Fprintf(o.Out, "Use your applications for a while, and then run: %s\n", command.Protect().Flag("-A"))
}

// restartCommands returns the commands for the Docker containers whose start was not seen. Those that need only a plain
// restart share one.
func restartCommands(workloads []api.Workload) (commands []string) {
	const restart = "docker restart "
	var names []string
	for _, w := range workloads {
		switch name := quote.Shell(w.Name); {
		case w.StartSeen || w.Restart == "" || slices.Contains(commands, w.Restart):
		case w.Restart == restart+name:
			names = append(names, name)
		default:
			commands = append(commands, w.Restart)
		}
	}
	if len(names) > 0 {
		commands = slices.Insert(commands, 0, restart+strings.Join(names, " "))
	}
	return commands
}
