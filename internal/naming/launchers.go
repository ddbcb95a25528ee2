package naming

import (
	"cmp"
	"regexp"
	"strings"
)

// Some tools put the identity of a run in the middle of a name, or in a form of their own. This file has their formats.
// A format applies only if the name from [GeneralName] still identifies the run, so a name that was the same in all runs
// never changes.

// launch is a workload, with the name of its service by the general rules.
type launch struct {
	pod     string
	owner   Owner
	labels  Labels
	general string
}

// Job returns the name that all runs of a workload's job share, or "" if no format applies. general is the result of
// [GeneralName].
func Job(pod string, owner Owner, l Labels, general string) string {
	return launch{pod, owner, Own(l), general}.job()
}

// job returns the name that all runs of the workload's job share, or "" if no format applies.
func (x launch) job() string {
	return cmp.Or(x.argoCDHook(), x.numberedWorkflow(), x.shortenedTask(), x.gitLabJob(), x.giteaJob(), x.gitHubContainer(), x.gitHubPod())
}

// RunnerService matches the names that this file gives to the jobs of CI runners. Their numbers identify no run.
var RunnerService = regexp.MustCompile(`^(gitlab-project|(github|gitea|forgejo)-actions)-`)

// hookName matches the name that Argo CD gives to a hook: its generateName, at most seven characters of the commit or the
// chart's version, the phase, and the Unix time. The pods of a hook have neither its generateName nor its annotations.
var hookName = regexp.MustCompile(
	`^((.+?)(?:[0-9a-f]{7}|-v?[0-9]+\.[0-9a-z.-]{1,5})-(?:presync|sync|postsync|syncfail))-[0-9]{10}(-.*)?$`)

func (x launch) argoCDHook() string {
	object := cmp.Or(JobName(x.labels), x.owner.Name, x.pod)
	if !strings.Contains(object, "sync") {
		return ""
	}
	m := hookName.FindStringSubmatch(object)
	if m == nil || !strings.HasPrefix(x.general, m[1]) {
		return ""
	}
	return strings.TrimRight(m[2], "-.") + WithoutGeneratedParts(m[3])
}

const PipelineRunLabel = "tekton.dev/pipelineRun"

// numberedWorkflow removes the counter from the name of a run of Argo Workflows or Tekton.
func (x launch) numberedWorkflow() string {
	run := cmp.Or(x.labels["workflows.argoproj.io/workflow"], x.labels[PipelineRunLabel], x.labels["tekton.dev/taskRun"])
	if run == "" || !strings.HasPrefix(x.general+"-", run+"-") {
		return ""
	}
	if stem := Strip(OrdinalSuffix, run); stem != run {
		return stem + x.general[len(run):]
	}
	return ""
}

// longHash matches the MD5 sum with which Tekton shortens a name, and longer ones.
var longHash = regexp.MustCompile(`[0-9a-f]{32,}`)

func (x launch) shortenedTask() string {
	run, task := x.labels[PipelineRunLabel], x.labels["tekton.dev/pipelineTask"]
	if run == "" || task == "" || !longHash.MatchString(x.general) {
		return ""
	}
	return Strip(OrdinalSuffix, WithoutGeneratedParts(run)) + "-" + task
}

var (
	// gitLabName matches runner-TOKEN-project-ID-concurrent-SLOT. A random suffix follows in Kubernetes. In Docker, a hash
	// and the container's role do, such as build or postgres-0.
	gitLabName = regexp.MustCompile(`^runner-(?:.*-)?project-([0-9]+)-concurrent-[0-9]+(.*)$`)
	gitLabRole = regexp.MustCompile(`^-[0-9a-f]{8,}-(.+)$`)
)

func (x launch) gitLabJob() string {
	if !strings.Contains(x.general, "-concurrent") {
		return ""
	}
	m := gitLabName.FindStringSubmatch(x.pod)
	if m == nil {
		return ""
	}

	role := ""
	if hashed := gitLabRole.FindStringSubmatch(m[2]); hashed != nil {
		role = hashed[1]
	} else if x.labels["com.gitlab.gitlab-runner.job.id"] != "" {
		role = strings.TrimPrefix(m[2], "-")
	}
	return "gitlab-project-" + m[1] + "-" + cmp.Or(Strip(OrdinalSuffix, role), "build")
}

var (
	// giteaName matches the name of a container of Gitea's or Forgejo's runner, which sets no labels.
	giteaName = regexp.MustCompile(`^(GITEA|FORGEJO)-ACTIONS-TASK-[0-9]+[-_]WORKFLOW[-_](.+)$`)
	giteaHash = regexp.MustCompile(`-[0-9a-f]{64}$`)
	hexSuffix = regexp.MustCompile(`-[0-9a-f]+$`)
)

const (
	// giteaCut is the length to which newer runners cut a name before they append its hash.
	giteaCut = 63
	// giteaKept is the length of the workflow and job that survives that cut, for task numbers of up to seven digits.
	giteaKept = 27
)

func (x launch) giteaJob() string {
	if !strings.Contains(x.general, "-ACTIONS-TASK") {
		return ""
	}
	name := Strip(giteaHash, x.pod)
	wasCut := name != x.pod
	if wasCut && len(name) == giteaCut { // a service container has the beginning of its job's hash there
		name = Strip(hexSuffix, name)
	}
	m := giteaName.FindStringSubmatch(name)
	if m == nil {
		return ""
	}

	job := m[2]
	if wasCut {
		job = job[:min(len(job), giteaKept)]
	}
	job = longHash.ReplaceAllString(job, "") // Forgejo's name of the workflow
	parts := []string{m[1], "actions"}
	for _, part := range strings.FieldsFunc(job, IsSeparator) {
		if part != "JOB" {
			parts = append(parts, part)
		}
	}
	return strings.ToLower(strings.Join(parts, "-"))
}

func IsSeparator(r rune) bool { return r == '-' || r == '_' || r == '.' }

var (
	// gitHubName matches the name of a container of GitHub's runner: an ID unless it runs a single step, the letters and
	// digits of its image, and a random suffix.
	gitHubName = regexp.MustCompile(`^([0-9a-f]{32}_)?(\w+)_[0-9a-f]{6}$`)
	// gitHubLabel matches the key of the empty label by which a runner finds its containers.
	gitHubLabel = regexp.MustCompile(`^[0-9a-f]{6}$`)
)

func (x launch) gitHubContainer() string {
	if !strings.Contains(x.pod, "_") || !strings.Contains(x.general, x.pod) {
		return ""
	}
	m := gitHubName.FindStringSubmatch(x.pod)
	if m == nil {
		return ""
	}
	isRunners := m[1] != ""
	for key, value := range x.labels {
		isRunners = isRunners || value == "" && gitHubLabel.MatchString(key)
	}
	if !isRunners {
		return ""
	}
	image := longHash.ReplaceAllString(m[2], "") // the image that a step builds has a random name
	return "github-actions-" + cmp.Or(strings.ToLower(image), "step")
}

// scaleSetPod matches the pods of Actions Runner Controller: a runner, and those that it starts for a job or a step.
var scaleSetPod = regexp.MustCompile(`^((.+)-[a-z0-9]{5})-runner-[a-z0-9]{5}(-workflow|-step)?(?:-[0-9a-f]{8})?$`)

// gitHubPod names the pods of Actions Runner Controller. They have a pod-template-hash, although their owner serves one job.
func (x launch) gitHubPod() string {
	if name := x.labels["runner-deployment-name"]; name != "" && strings.HasPrefix(x.general, name+"-") {
		return name
	}
	if cmp.Or(x.labels["actions.github.com/scale-set-name"], x.labels["actions-ephemeral-runner"], x.labels["runner-pod"]) == "" {
		return ""
	}
	if m := scaleSetPod.FindStringSubmatch(x.pod); m != nil && strings.Contains(x.general, m[1]) {
		return m[2] + "-runner" + m[3]
	}
	return ""
}
