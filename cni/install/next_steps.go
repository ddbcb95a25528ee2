package install

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// printNextSteps says how to go on from a first installation. It prints nothing if the daemon does not answer, or if it
// has policies or follows Kubernetes.
func (o Options) printNextSteps(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*daemonWait)
	defer cancel()
	client := api.NewClient(o.Socket)
	defer client.Close()
	status, err := client.Status(ctx)
	if err != nil || status.Kubernetes != nil || status.Policies > 0 {
		return
	}

	// A daemon that has just started is still adopting. In this order, no container is missed that it adopts meanwhile.
	unprotected, _ := client.Unprotected(ctx) // "bulkhead-cni status" reports the error
	workloads, err := client.Workloads(ctx)
	if err != nil {
		return
	}
	workloads = withAdoptable(workloads, unprotected)

	containers := "new containers"
	if len(workloads) > 0 {
		containers = count.Of(len(workloads), "container", "containers")
	}
	fmt.Fprintf(o.Out, "Bulkhead is learning the calls of %s. Nothing is blocked.\n", containers)
	if list := unseenStarts(workloads); len(list) > 0 {
		fmt.Fprintf(o.Out, "Start them again at a quiet time, so that it sees the calls they make at startup.\nNote that %s:\n  %s\n",
			restart.Cost(list), strings.Join(restartCommands(list), "\n  "))
	}
	fmt.Fprintf(o.Out, "Use your applications for a while, and then run: %s\n", command.Protect().Flag("-A"))
}

// withAdoptable returns the workloads of this host, and the containers that are about to become some.
func withAdoptable(workloads []api.Workload, unprotected []api.Unprotected) []api.Workload {
	workloads = slices.DeleteFunc(workloads, func(w api.Workload) bool { return !w.Local || w.HostNetwork })
	for _, u := range unprotected {
		adoptable := api.Workload{ID: u.ID, Name: u.Name, Restart: u.Restart, Recreation: u.Recreation}
		switch i := slices.IndexFunc(workloads, func(w api.Workload) bool { return w.ID == u.ID }); {
		case u.Runtime != restart.Docker || u.Waits != "":
		case i < 0:
			workloads = append(workloads, adoptable)
		case workloads[i].Restart == "" && !workloads[i].StartSeen: // it is listed before its adoption has ended
			workloads[i] = adoptable
		}
	}
	return workloads
}

// unseenStarts returns the containers of Docker whose start was not seen.
func unseenStarts(workloads []api.Workload) (list []restart.Container) {
	var checker restart.Checker
	for _, w := range workloads {
		if w.StartSeen || w.Restart == "" {
			continue
		}
		c := restart.Container{Engine: restart.Docker, Name: w.Name, Labels: w.Labels, Restart: w.Restart}
		if checker.Reproducible(w.Recreation) {
			c.Recreation = w.Recreation
		}
		list = append(list, c)
	}
	return list
}

// restartCommands is like [restart.Commands], but the containers that need only a plain restart share one.
func restartCommands(list []restart.Container) (commands []string) {
	const plain = "docker restart "
	var names []string
	var others []restart.Container
	for _, c := range list {
		if name := quote.Shell(c.Name); restart.Command(c) == plain+name {
			names = append(names, name)
		} else {
			others = append(others, c)
		}
	}
	if len(names) > 0 {
		commands = append(commands, plain+strings.Join(names, " "))
	}
	return append(commands, restart.Commands(others)...)
}
