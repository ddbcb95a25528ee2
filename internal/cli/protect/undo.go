package protect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// undo returns the command that reverts a step. In Kubernetes the daemons keep the history only in memory and teams
// cannot read it, so the command names the objects wherever that is possible.
func (r *run) undo(step *Step, result api.ApplyResult) string {
	if !result.Kubernetes {
		return fmt.Sprintf("bulkhead policy rollback %d", result.Generation-1)
	}
	c := step.change
	if step.Action == Update {
		return "bulkhead policy rollback -n " + quote.Shell(c.docs[0].key.Namespace)
	}
	var commands []string
	if len(c.docs) > 0 { // first, because the earlier mode may be enforce
		command := "bulkhead policy delete"
		if c.shadow {
			command += " --shadow"
		}
		for _, d := range c.docs {
			command += " " + quote.Shell(d.key.Kind+"/"+d.key.Namespace+"/"+d.key.Name)
		}
		commands = append(commands, command+" --yes")
	}
	annotations := map[string][]string{}
	for _, s := range r.report.Services {
		if namespace, name := split(s.Name); slices.Contains(c.services, s.Name) {
			annotations[namespace] = append(annotations[namespace], quote.Shell(kube.ModeAnnotationPrefix+name+"="+s.Mode))
		}
	}
	for _, namespace := range slices.Sorted(maps.Keys(annotations)) {
		commands = append(commands, fmt.Sprintf("kubectl annotate --overwrite namespace %s %s", quote.Shell(namespace), strings.Join(annotations[namespace], " ")))
	}
	if c.namespace != "" && len(result.Modes) > 0 {
		return "bulkhead policy rollback -n " + quote.Shell(c.namespace)
	}
	return strings.Join(commands, " && ")
}
