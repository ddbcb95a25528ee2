// Package restart gives the advice on how to make a container start again, and states its cost.
//
// A restart keeps a container's files, so it hides what only a first start does, such as downloading libraries. The advice
// is therefore to replace the container, but only through a manager that has its whole specification: Kubernetes, Swarm,
// Nomad, systemd, or Compose with variables whose values have not changed. A guessed command could lose settings
// or data.
package restart

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Engines that need their own commands. Any other is the name of a program that works like docker.
const (
	Docker     = "docker"
	Podman     = "podman"
	Nomad      = "nomad"
	Kubernetes = "kubernetes"
)

// Container is a container, a pod or a Nomad allocation.
type Container struct {
	Engine    string
	ID        string
	Namespace string
	Name      string // empty for the stopped containers of a Compose service, which Labels identify
	Labels    map[string]string
	Sharers   []string // the containers that use its network; see [Host.Sharers]

	Restart    string          // the result of [Command] on its own host, if that is known
	Recreation *api.Recreation // if set, it must be safe; see [Checker.Reproducible]

	Controller string // the name of a pod's controller, if all of its pods are to be restarted
	Operated   bool   // an operator owns the pod directly
}

const (
	swarmService = "com.docker.swarm.service.name"
	systemdUnit  = "PODMAN_SYSTEMD_UNIT"
)

// Command returns the shell command that makes a container start again with its present settings.
func Command(c Container) string {
	if command := ofManager(c); command != "" {
		return command
	}
	switch {
	case c.Restart != "":
		return c.Restart
	case c.Name == "":
		return ofStopped(c)
	}

	// Containers that share the network would keep the old namespace, which has no interfaces left.
	command := c.Engine + " restart " + quote.Shell(c.Name)
	if len(c.Sharers) > 0 {
		command += " && " + c.Engine + " restart"
		for _, name := range c.Sharers {
			command += " " + quote.Shell(name)
		}
	}
	return command
}

// ofManager returns the command with which the manager of a container replaces it, or "" if it has none.
func ofManager(c Container) string {
	// podman-compose labels every container with a unit, whether or not that is installed. The unit runs "up".
	unit := c.Labels[systemdUnit]
	hasUnit := unit != "" && !strings.HasPrefix(unit, "podman-compose@")

	switch {
	case c.Recreation != nil:
		return Recreate(c.Recreation)
	case c.Engine == Kubernetes || c.Controller != "" && ControllerKind(c.Labels) != "" || c.Operated:
		return ofPod(c)
	case c.Engine == Nomad:
		return fmt.Sprintf("nomad alloc stop -namespace %s %s", quote.Shell(c.Namespace), quote.Shell(c.ID))
	case hasUnit:
		return "systemctl restart " + quote.Shell(unit)
	case c.Labels[swarmService] != "":
		return "docker service update --force " + quote.Shell(c.Labels[swarmService])
	}
	return ""
}

// Replaces reports whether [Command] creates a new container.
func Replaces(c Container) bool { return ofManager(c) != "" }

// Cost returns a clause with what the commands for some containers take away, even if they cause no downtime.
func Cost(list []Container) string {
	var clauses []string
	add := func(applies func(Container) bool, clause string) {
		if slices.ContainsFunc(list, applies) {
			clauses = append(clauses, clause)
		}
	}
	add(func(c Container) bool { return c.Recreation != nil },
		"Compose recreates the containers, which ends open connections, deletes data outside volumes, and applies the present files and images")
	add(func(c Container) bool { return c.Recreation == nil && Replaces(c) },
		"a restart ends open connections, and data outside volumes can be lost")
	add(func(c Container) bool { return !Replaces(c) },
		"a restart in place ends open connections, and keeps the files, so calls of a first start stay unseen until you recreate the container")
	return strings.Join(clauses, "; ")
}

// Commands is like [Command] for several containers. It has one command for each Compose project, and one for the
// controllers of each Kubernetes namespace.
func Commands(list []Container) (commands []string) {
	var recreations []*api.Recreation
	for _, c := range list {
		if c.Recreation != nil {
			recreations = append(recreations, c.Recreation)
		}
	}
	for _, r := range Merge(recreations) {
		commands = append(commands, Recreate(r))
	}

	ofNamespace := map[string]int{} // the index of its command
	for _, c := range list {
		if c.Recreation != nil {
			continue
		}
		object := controllerOf(c)
		if i, found := ofNamespace[c.Namespace]; found && object != "" {
			commands[i] += " " + object
			continue
		}
		if object != "" {
			ofNamespace[c.Namespace] = len(commands)
		}
		if command := Command(c); object != "" || !slices.Contains(commands, command) { // the tasks of a Swarm service share one
			commands = append(commands, command)
		}
	}
	return commands
}

// controllerOf returns the argument of "kubectl rollout restart" for a pod, or "".
func controllerOf(c Container) string {
	if kind := ControllerKind(c.Labels); kind != "" && c.Controller != "" {
		return kind + "/" + quote.Shell(c.Controller)
	}
	return ""
}

// ofStopped uses "start", which does nothing to a container that runs after all.
func ofStopped(c Container) string {
	project := c.Labels[composeProject]
	service := c.Labels[composeService]
	if c.Engine == Podman {
		return fmt.Sprintf("podman start --filter %s --filter %s",
			quote.Shell("label="+composeProject+"="+project), quote.Shell("label="+composeService+"="+service))
	}
	return fmt.Sprintf("%s compose -p %s start %s", c.Engine, quote.Shell(project), quote.Shell(service))
}

func ofPod(c Container) string {
	kubectl := "kubectl -n " + quote.Shell(c.Namespace)
	switch object := controllerOf(c); {
	case object != "":
		return kubectl + " rollout restart " + object
	case ControllerKind(c.Labels) != "" || c.Operated:
		return kubectl + " delete pod " + quote.Shell(c.Name)
	}
	// Unlike a deletion, this also brings back a pod that has no owner.
	return fmt.Sprintf("%s get pod %s -o yaml | kubectl replace --force -f -", kubectl, quote.Shell(c.Name))
}

// ControllerKind recognizes the controller of a pod by the label that it adds. It returns "" for any other pod.
func ControllerKind(labels map[string]string) string {
	switch {
	case labels["pod-template-hash"] != "":
		return "deployment"
	case labels["statefulset.kubernetes.io/pod-name"] != "":
		return "statefulset"
	case labels["pod-template-generation"] != "":
		return "daemonset"
	}
	return ""
}
