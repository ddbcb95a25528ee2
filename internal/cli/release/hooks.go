package release

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
)

// earlyHooks has, by annotation, the hooks that run before the other objects of their release are applied.
var earlyHooks = map[string][]string{
	"helm.sh/hook":            {"pre-install", "pre-upgrade", "pre-rollback"},
	"argocd.argoproj.io/hook": {"PreSync"},
}

// readHooks records the services of the early hooks in some files. A pod template does not have these annotations.
func (m *Manifests) readHooks(files []api.File) {
	hooks := map[identity.Service]bool{} // by the name of the Job or Pod
	for _, f := range files {
		if !strings.Contains(f.Data, "/hook") {
			continue
		}
		for _, d := range manifest.Split([]byte(f.Data)) {
			var o struct {
				Kind     string
				Metadata struct {
					Namespace, Name string
					Annotations     map[string]string
				}
			}
			if yaml.Unmarshal(d.Text, &o) == nil && (o.Kind == "Job" || o.Kind == "Pod") && isEarlyHook(o.Metadata.Annotations) {
				hooks[identity.Service{Namespace: cmp.Or(o.Metadata.Namespace, m.namespace), Name: o.Metadata.Name}] = true
			}
		}
	}

	for i, pod := range m.Inventory.Pods {
		if hooks[identity.Service{Namespace: pod.Namespace, Name: cmp.Or(pod.Labels["job-name"], pod.Name)}] {
			m.hooks = append(m.hooks, m.Inventory.Workloads[i].Service)
		}
	}
}

func isEarlyHook(annotations map[string]string) bool {
	for key, early := range earlyHooks {
		for phase := range strings.SplitSeq(annotations[key], ",") {
			if slices.Contains(early, strings.TrimSpace(phase)) {
				return true
			}
		}
	}
	return false
}

// checkHooks lists the early hooks with a call that the policies from before the release deny.
func (c *checker) checkHooks(hooks []identity.Service, all []dependency) {
	meanwhile := *c.after
	meanwhile.set = c.before.set
	for _, d := range all {
		if w := d.ends.Client; w != nil && !d.hint && slices.Contains(hooks, w.Service) && !meanwhile.satisfies(d) {
			addFinding(&c.report.Hooks, w.Service, []string{d.row().Server}, "it runs before the policies of the same release; "+
				"apply its rules for %s first, in a commit or release of their own, and deploy once they are active")
		}
	}
}
