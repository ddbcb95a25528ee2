package protect

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// undo returns the command that reverts a step, also after later steps. In Kubernetes the daemons keep the history only
// in memory and teams cannot read it, so the command names the objects wherever that is possible.
func (r *run) undo(ctx context.Context, step *Step, result api.ApplyResult) string {
	if !result.Kubernetes && step.Action != StartTrial { // the end of a trial must keep the later steps
		return fmt.Sprintf("bulkhead policy rollback %d", result.Generation-1)
	}
	c := step.change
	if slices.Contains([]Action{Update, Revise, Routes, Prune}, step.Action) {
		return r.rollback(ctx, c.docs)
	}
	var commands []string
	if len(c.docs) > 0 { // first, because the earlier mode may be enforce
		command := "bulkhead policy delete"
		if c.shadow {
			command += " --shadow"
		}
		for _, d := range c.docs {
			command += " " + quote.Shell(path.Join(d.key.Kind, d.key.Namespace, d.key.Name))
		}
		commands = append(commands, command+" --yes")
	}
	commands = append(commands, r.restoreAnnotations(c.services)...)
	if c.namespace != "" && len(result.Modes) > 0 {
		commands = append(commands, r.restoreLabel(ctx, c.namespace))
	}
	return strings.Join(commands, " && ")
}

// restoreAnnotations returns the commands that give services the modes that they have in the report, one per namespace.
func (r *run) restoreAnnotations(services []string) (commands []string) {
	annotations := map[string][]string{}
	for _, s := range r.report.Services {
		if slices.Contains(services, s.Name) {
			namespace, name := split(s.Name)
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
func (r *run) rollback(ctx context.Context, docs []document) string {
	h, _ := r.client.ObjectHistory(ctx) // without a number, the command reverts the latest change
	numbers := map[string]string{}      // by namespace: the argument that names the change before the edit, or ""
	for _, d := range docs {
		numbers[d.key.Namespace] = ""
	}
	pending := slices.Clone(docs)
	for _, c := range h.Changes {
		for _, e := range c.Policies {
			if i := slices.IndexFunc(pending, func(d document) bool { return d.key == policy.Key(e.PolicyName) }); i >= 0 {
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
	h, _ := r.client.ObjectHistory(ctx) // without it, the namespace gets the configured mode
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
