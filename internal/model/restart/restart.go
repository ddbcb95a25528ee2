// Package restart gives the advice on how to restart a container.
//
// It never advises to create a container from files, as "docker compose up" does: the variables and flags with which the
// user started it are unknown, so the new one could have other settings. A container is replaced only by a manager that
// holds its whole specification, such as Kubernetes or systemd.
package restart

import (
	"fmt"
	"strings"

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
	Sharers   []string // the containers that use its network

	Controller string // the name of a pod's controller, if all of its pods are to be restarted
	Operated   bool   // an operator owns the pod directly
}

const (
	composeProject = "com.docker.compose.project"
	composeService = "com.docker.compose.service"
	swarmService   = "com.docker.swarm.service.name"
	systemdUnit    = "PODMAN_SYSTEMD_UNIT"
)

// Command returns the shell command that makes a container start again with its present settings.
func Command(c Container) string {
	// podman-compose labels every container with a unit, whether or not that is installed. The unit runs "up".
	unit := c.Labels[systemdUnit]
	hasUnit := unit != "" && !strings.HasPrefix(unit, "podman-compose@")

	switch {
	case c.Engine == Kubernetes || c.Controller != "" && ControllerKind(c.Labels) != "" || c.Operated:
		return ofPod(c)
	case c.Engine == Nomad:
		return fmt.Sprintf("nomad alloc stop -namespace %s %s", quote.Shell(c.Namespace), quote.Shell(c.ID))
	case hasUnit:
		return "systemctl restart " + quote.Shell(unit)
	case c.Labels[swarmService] != "":
		return "docker service update --force " + quote.Shell(c.Labels[swarmService])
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

// Commands is like [Command] for several containers. It has one command for the controllers of each Kubernetes namespace.
func Commands(list []Container) (commands []string) {
	ofNamespace := map[string]int{} // the index of its command
	for _, c := range list {
		object := controllerOf(c)
		if i, found := ofNamespace[c.Namespace]; found && object != "" {
			commands[i] += " " + object
			continue
		}
		if object != "" {
			ofNamespace[c.Namespace] = len(commands)
		}
		commands = append(commands, Command(c))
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
