package protect

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// undo returns the command that reverts a step. It still works after later steps have been taken.
//
// On a host, that is a rollback. In Kubernetes, the command deletes or restores the objects by name wherever possible,
// because the daemons keep that history only in memory, and users without access to the daemons cannot read it.
func (r *run) undo(ctx context.Context, step *rollout.Step, result api.ApplyResult) string {
	// A trial is never undone by a rollback, which would also revert the steps that were taken during the trial.
	if !result.Kubernetes && step.Action != rollout.StartTrial {
		return fmt.Sprintf("bulkhead policy rollback %d", result.Generation-1)
	}
	c := step.Change
	if slices.Contains([]rollout.Action{rollout.Update, rollout.Revise, rollout.Routes, rollout.Prune}, step.Action) {
		return r.rollback(ctx, c.Docs)
	}
	var commands []string
	// The policies are deleted before the modes are restored, because the earlier mode may be enforce.
	if len(c.Docs) > 0 {
		command := "bulkhead policy delete"
		if c.Shadow {
			command += " --shadow"
		}
		for _, d := range c.Docs {
			command += " " + quote.Shell(path.Join(d.Key.Kind, d.Key.Namespace, d.Key.Name))
		}
		commands = append(commands, command+" --yes")
	}
	commands = append(commands, r.restoreAnnotations(c.Services)...)
	if c.Namespace != "" && len(result.Modes) > 0 {
		commands = append(commands, r.restoreLabel(ctx, c.Namespace))
	}
	return strings.Join(commands, " && ")
}

// restoreAnnotations returns the commands that give services the modes that they have in the report, one per namespace.
func (r *run) restoreAnnotations(services []string) (commands []string) {
	annotations := map[string][]string{}
	for _, s := range r.Report.Services {
		if slices.Contains(services, s.Name) {
			namespace, name := rollout.Split(s.Name)
			annotations[namespace] = append(annotations[namespace], quote.Shell(kube.ModeAnnotationPrefix+name+"="+s.Mode))
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(annotations)) {
		values := strings.Join(annotations[namespace], " ")
		commands = append(commands, fmt.Sprintf("kubectl annotate --overwrite namespace %s %s", quote.Shell(namespace), values))
	}
	return commands
}

// rollback returns the command that restores policies to their state before their latest edits. It names each namespace,
// so that it reverts no change elsewhere.
func (r *run) rollback(ctx context.Context, docs []rollout.Document) string {
	h, _ := r.client.ObjectHistory(ctx) // on an error, the command gets no number and reverts the latest change
	numbers := map[string]string{}      // by namespace: the argument that names the change before the edit, or ""
	for _, d := range docs {
		numbers[d.Key.Namespace] = ""
	}
	pending := slices.Clone(docs)
	for _, c := range h.Changes {
		for _, e := range c.Policies {
			if i := slices.IndexFunc(pending, func(d rollout.Document) bool { return d.Key == policy.Key(e.PolicyName) }); i >= 0 {
				pending = slices.Delete(pending, i, i+1)
				numbers[e.Namespace] = fmt.Sprintf(" %d", c.Number-1)
			}
		}
	}
	var commands []string
	for _, namespace := range slices.Sorted(maps.Keys(numbers)) {
		commands = append(commands, "bulkhead policy rollback -n "+quote.Shell(namespace)+numbers[namespace])
	}
	return strings.Join(commands, " && ")
}

// restoreLabel returns the command that reverts the latest edit of a Namespace's mode label.
func (r *run) restoreLabel(ctx context.Context, namespace string) string {
	command := "kubectl label --overwrite namespace " + quote.Shell(namespace) + " " + kube.ModeLabel
	h, _ := r.client.ObjectHistory(ctx) // on an error, the command removes the label, so the configured mode applies
	for _, c := range h.Changes {
		if i := slices.IndexFunc(c.Modes, func(e api.ModeEdit) bool { return e.Namespace == namespace && e.Service == "" }); i >= 0 {
			if before := c.Modes[i].Before; before != "" {
				return command + "=" + quote.Shell(before)
			}
			break
		}
	}
	return command + "-" // this suffix makes kubectl remove the label
}
