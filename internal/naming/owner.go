package naming

import (
	"regexp"
	"strings"
)

// These patterns match the suffixes that controllers append to names. The alphabet is that of
// k8s.io/apimachinery/pkg/util/rand, which has no vowels and no digits that resemble one.
var (
	replicaSuffix = regexp.MustCompile(`-[bcdfghjklmnpqrstvwxz2456789]{6,10}-[bcdfghjklmnpqrstvwxz2456789]{5}$`)
	randomSuffix  = regexp.MustCompile(`-[bcdfghjklmnpqrstvwxz2456789]{5}$`)
	OrdinalSuffix = regexp.MustCompile(`-[0-9]{1,4}$`)
	memberInfix   = regexp.MustCompile(`^(.+)-[0-9]{1,4}(-[a-z].*)$`)
	// The name of a CronJob's Job ends in the scheduled minute. Other Jobs end in a number, a
	// random string or a hash.
	cronSuffix = regexp.MustCompile(`-[0-9]{8,10}$`)
	runSuffix  = regexp.MustCompile(`-([0-9]{1,14}|[bcdfghjklmnpqrstvwxz2456789]{5,10}|[0-9a-f]{7,40}|` + uuidPattern + `)$`)
)

const uuidPattern = `[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`

// RealWords are parts of real names that look like random suffixes.
var RealWords = map[string]bool{
	"-https": true,
	"-http2": true,
	"-html5": true,
	"-mssql": true,
	"-pgsql": true,
	"-mqtts": true,
	"-smtps": true,
	"-snmpd": true,
}

// maxGenerated is the length, in bytes, to which an owner's name is truncated in the names of its
// pods (maxGeneratedNameLength of k8s.io/apiserver/pkg/storage/names).
const maxGenerated = 58

// templateHashes are the labels that hold the suffix of a ReplicaSet's name.
var templateHashes = []string{"pod-template-hash", "rollouts-pod-template-hash"}

// ownerName returns the name of a pod's top-level owner: the Deployment rather than the ReplicaSet,
// and the CronJob rather than the Job. The result is truncated as in the pod's name, so that a node
// that knows only the pod's name derives the same service.
func ownerName(pod string, o Owner, l Labels) string {
	name := o.Name
	switch o.Kind {
	case "Job":
		return jobOwner(name, l)
	case "Node": // a static pod
		return strings.TrimSuffix(pod, "-"+o.Name)
	case "ReplicaSet":
		for _, key := range templateHashes {
			if hash := l[key]; hash != "" {
				name = strings.TrimSuffix(name, "-"+hash)
			}
		}
	}
	return strings.TrimRight(name[:min(len(name), maxGenerated)], "-.")
}

// OwnerFromLabels returns the owner's name, derived from the labels that its controller sets, or
// "".
func OwnerFromLabels(name string, l Labels) string {
	for _, key := range templateHashes {
		if hash := l[key]; hash != "" {
			if owner := beforeHash(name, hash); owner != "" {
				return owner
			}
		}
	}
	if job := JobName(l); job != "" {
		return jobOwner(job, l)
	}
	if l["statefulset.kubernetes.io/pod-name"] == name {
		return Strip(OrdinalSuffix, name)
	}
	if l["controller-revision-hash"] != "" {
		return WithoutGeneratedSuffix(name)
	}
	if service := l["com.docker.swarm.service.name"]; service != "" {
		return service
	}
	for _, tool := range []string{"com.docker.compose", "io.podman.compose"} {
		project := l[tool+".project"]
		service := l[tool+".service"]
		if project != "" && service != "" {
			return projectService(project, service, l)
		}
	}
	job := l["com.hashicorp.nomad.job_name"]
	group := l["com.hashicorp.nomad.task_group_name"]
	if job != "" && group != "" {
		return projectService(job, group, l)
	}
	if unit, ok := strings.CutSuffix(l["PODMAN_SYSTEMD_UNIT"], ".service"); ok {
		unit, _, _ = strings.Cut(unit, "@") // remove the instance name of a template unit
		return strings.TrimPrefix(unit, "container-")
	}
	// If the whole name is also the value of a label, a person chose it, and its suffix only looks generated.
	if s := WithoutGeneratedSuffix(name); s != name && !HasLabelValue(name, l) {
		return s
	}
	return ""
}

func projectService(project, service string, l Labels) string {
	if l[QualifiedLabel] != "" {
		return project + "." + service
	}
	return project + "-" + service
}

// beforeHash extracts a Deployment's name from its pod's name. In a long name, the hash is
// truncated or missing.
func beforeHash(pod, hash string) string {
	hash = "-" + hash
	if i := strings.LastIndex(pod, hash); i > 0 {
		return pod[:i]
	}
	if len(pod) <= maxGenerated {
		return ""
	}
	owner := pod[:maxGenerated]
	for n := len(hash) - 1; n > 0; n-- {
		if s, cut := strings.CutSuffix(owner, hash[:n]); cut {
			return s
		}
	}
	return owner
}

// WithoutGeneratedSuffix removes the suffix that a controller appended to a name.
func WithoutGeneratedSuffix(name string) string {
	if s := Strip(replicaSuffix, name); s != name {
		return s
	}
	if RealWords[randomSuffix.FindString(name)] {
		return name
	}
	if s := Strip(randomSuffix, name); s != name {
		return Strip(cronSuffix, s)
	}
	return name
}

// jobOwner returns the name shared by all runs of a Job, which is the name of its CronJob, even for a manual run.
// Operators put a member number in job names, as in "db-2-join"; the number is dropped if the part before it ("db") is
// the value of a label.
func jobOwner(job string, l Labels) string {
	if !RealWords[runSuffix.FindString(job)] {
		job = strings.TrimSuffix(Strip(runSuffix, job), "-manual")
	}
	if m := memberInfix.FindStringSubmatch(job); m != nil && HasLabelValue(m[1], l) {
		return m[1] + m[2]
	}
	return job
}
