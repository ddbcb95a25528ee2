package naming

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Workflow engines, CI runners and serverless platforms create a pod or an owner for each run or revision. This file
// removes the parts of a name that identify the run, so that all runs are one service. That needs evidence of a run: an
// owner or a label. The name alone is none, because its number may be that of a customer. Package identity
// reports the names that may still identify a run.

var (
	// generatedPart matches a part of a name that is a random suffix of Kubernetes, a timestamp or long counter, a hash, or
	// random letters with digits in several places.
	generatedPart = regexp.MustCompile(`^([bcdfghjklmnpqrstvwxz2456789]{5}|[0-9]{5,}|[0-9a-f]{7,}|[a-z]*([0-9]+[a-z]+)+[0-9]+[a-z]*)$`)
	UUIDPart      = regexp.MustCompile(`-` + uuidPattern)
	// versionSuffix matches a version or a date of at least three numbers.
	versionSuffix = regexp.MustCompile(`-v?[0-9]+([-.t][0-9]+){2,}$`)
	runKey        = regexp.MustCompile(`(?i)(^|[^a-z])(run|execution)[-_.]?u?id$`)
	revisionKey   = regexp.MustCompile(`(?i)(^|/)(revision|deployment)$`)
	revisionValue = regexp.MustCompile(`^(.+)-[0-9]+$`)
	// LauncherKey matches the labels that workflow engines and CI runners set on the workloads of a run.
	LauncherKey = regexp.MustCompile(`(?i)/(workflow|pipelinerun|taskrun)$|(^|[^a-z])job[-_.]?id$|` +
		`^(spark-app-selector|jenkins/label|job\.runner\.gitlab\.com/pod)$`)
	// analysisJob matches the name of a Job that measures a metric for Argo Rollouts: UID.METRIC.NUMBER.
	analysisJob = regexp.MustCompile(`^` + uuidPattern + `\.(.+)\.[0-9]+$`)
	// NumberSuffix matches a number that BaseName removes, but that is too high for a replica that a person named.
	NumberSuffix = regexp.MustCompile(`-([1-9][0-9]{2}|[0-9]{4,5})$`)
)

// MinGenerated is the length of the shortest generated part of a name, in bytes.
const MinGenerated = 5

func IsGenerated(part string) bool {
	return len(part) >= MinGenerated && !RealWords["-"+part] && generatedPart.MatchString(part)
}

// LastingName returns the name that a workload's service has in every run and revision, and on every node.
func LastingName(pod string, owner Owner, l Labels) string {
	name := GeneralName(pod, owner, l)
	return cmp.Or(Job(pod, owner, l, name), name)
}

// GeneralName is like LastingName, but knows the formats of no particular tool. Earlier releases used it as the name of the
// service.
func GeneralName(pod string, owner Owner, l Labels) string {
	l = Own(l)
	name := NameOfRun(pod, owner, WithoutPlacement(l))
	if base := RevisedName(name, l); base != "" {
		return base
	}
	job := JobName(l)
	if owner.Kind == "Job" {
		job = owner.Name
	}
	switch {
	case job != "":
		return withoutJobRun(name, job, l)
	case HasLastingOwner(pod, owner, l):
		return name
	case owner.Name == "" && !HasRunLabel(l):
		return givenName(pod, name, l)
	case owner.Name == "" && name == pod:
		name = WithoutRunID(name, l)
	}
	return WithoutGeneratedParts(name)
}

// HasRunLabel reports whether a label shows that a workload was created for one run.
func HasRunLabel(l Labels) bool {
	for key := range l {
		if runKey.MatchString(key) || LauncherKey.MatchString(key) {
			return true
		}
	}
	return false
}

// givenName returns the service of a workload that a person named. name is the result of NameOfRun, which takes some
// numbers, as in db-1001 and db-24567, for the suffix of a replica.
func givenName(pod, name string, l Labels) string {
	stem := Strip(NumberSuffix, pod)
	lostNumber := stem != pod && stem == BaseName(pod) && HasParts(name, stem)
	hasApplication := slices.ContainsFunc(DefaultLabelOrder, func(key string) bool { return l[key] != "" })
	if lostNumber && !hasApplication {
		return pod
	}
	return name
}

// NameOfRun returns the name of a workload's service with the parts that identify a run. Up to v0.4.0, that was the name
// of the service.
func NameOfRun(pod string, owner Owner, l Labels) string {
	l = Own(l)
	if name := ownerName(pod, owner, l); name != "" {
		return name
	}
	if name := OwnerFromLabels(pod, l); name != "" {
		return name
	}
	return cmp.Or(nameFromLabels(pod, l), BaseName(pod))
}

func WithoutPlacement(l Labels) Labels {
	for key := range l {
		if IsPlacement(key) {
			out := maps.Clone(l)
			maps.DeleteFunc(out, func(key, _ string) bool { return IsPlacement(key) })
			return out
		}
	}
	return l
}

// RevisedName returns the name of the service that a numbered revision belongs to, or "" if name is not that of a revision.
// For example, it returns "web" for a name that begins with "web-00002", if a revision or deployment label has the value
// "web-00002" and another label has the value "web".
func RevisedName(name string, l Labels) (base string) {
	for key, value := range l {
		if !strings.HasPrefix(name, value) || !HasParts(name, value) || !revisionKey.MatchString(key) {
			continue
		}
		// A Deployment that a person numbered, such as shard-2 with deployment=shard-2, is not a revision.
		if key == "deployment" && l[templateHashes[0]] != "" {
			continue
		}
		if m := revisionValue.FindStringSubmatch(value); m != nil && HasLabelValue(m[1], l) && len(m[1]) > len(base) {
			base = m[1]
		}
	}
	return base
}

// HasLastingOwner reports whether a workload belongs to an owner that is not created for a run, whatever its name.
func HasLastingOwner(pod string, owner Owner, l Labels) bool {
	switch owner.Kind {
	case "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "CronJob", "Node":
		return true
	}
	if HasControllerLabels(l) {
		return true
	}
	if owner.Name != "" && pod != owner.Name && Strip(OrdinalSuffix, pod) == owner.Name {
		return true // a numbered member of its owner
	}
	for key := range l {
		if strings.Contains(key, "/") && ClusterKey.MatchString(key) { // a member of a cluster that an operator manages
			return true
		}
	}
	return false
}

// ComposeLabels are the labels by which Compose and Nomad distinguish services.
var ComposeLabels = []string{
	"com.docker.compose.project", "com.docker.compose.service",
	"io.podman.compose.project", "io.podman.compose.service",
	"com.hashicorp.nomad.job_name", "com.hashicorp.nomad.task_group_name",
}

// controllerLabels are set by controllers whose workloads replace each other under one name.
var controllerLabels = slices.Concat(templateHashes, ComposeLabels, []string{
	"controller-revision-hash", "statefulset.kubernetes.io/pod-name", "com.docker.swarm.service.name", "PODMAN_SYSTEMD_UNIT",
})

func IsControllerLabel(key string) bool { return slices.Contains(controllerLabels, key) }

func HasControllerLabels(l Labels) bool {
	return slices.ContainsFunc(controllerLabels, func(key string) bool { return l[key] != "" })
}

// withoutJobRun removes the end of a Job's name if it identifies a run. name is the result of jobOwner.
func withoutJobRun(name, job string, l Labels) string {
	if m := analysisJob.FindStringSubmatch(job); m != nil {
		return "analysis-" + m[len(m)-1]
	}
	if cronSuffix.MatchString(job) || strings.Contains(job, "-manual") {
		return name // the name of a CronJob
	}
	if base := Strip(versionSuffix, job); base != job {
		return base
	}
	if name == job {
		name = WithoutRunID(name, l)
	}
	for {
		stem, last := CutLastPart(name)
		if !IsGenerated(last) {
			return name
		}
		name = stem
	}
}

// WithoutRunID removes the last part from the name of a workload that has a label with the ID of a run. The part is kept
// if it also occurs in another label, other than one that just repeats the name.
func WithoutRunID(name string, l Labels) string {
	stem, last := CutLastPart(name)
	if len(last) < MinGenerated {
		return name
	}
	isRun := false
	for key, value := range l {
		switch {
		case runKey.MatchString(key):
			isRun = true
		case value != name && strings.Contains(strings.ToLower(value), last):
			return name
		}
	}
	if isRun {
		return stem
	}
	return name
}

// WithoutGeneratedParts removes the generated parts of a name, except for the first part.
func WithoutGeneratedParts(name string) string {
	stripped := Strip(versionSuffix, UUIDPart.ReplaceAllString(name, ""))
	parts := strings.Split(stripped, "-")
	rest := slices.DeleteFunc(parts[1:], IsGenerated)
	kept := append(parts[:1], rest...)
	return cmp.Or(strings.Join(kept, "-"), name)
}

// CutLastPart splits a name at its last hyphen. last is empty if the name has only one part.
func CutLastPart(name string) (stem, last string) {
	if at := strings.LastIndexByte(name, '-'); at > 0 {
		return name[:at], name[at+1:]
	}
	return name, ""
}

// HasParts reports whether text occurs in a name as whole hyphen-separated parts: "a-b-c" has "b-c", but "a-bb" does not have "b".
func HasParts(name, text string) bool { return strings.Contains("-"+name+"-", "-"+text+"-") }

// NamesRun reports whether a text has a generated part that the name of the service lacks.
func NamesRun(text, service string) bool {
	parts := strings.Split(text, "-")
	return slices.ContainsFunc(parts[1:], func(part string) bool { return IsGenerated(part) && !HasParts(service, part) })
}

func JobName(l Labels) string { return cmp.Or(l["batch.kubernetes.io/job-name"], l["job-name"]) }
