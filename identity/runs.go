package identity

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Workflow engines, CI runners and serverless platforms create a pod or an owner for each run or revision. This file
// removes the parts of a name that identify the run, so that all runs are one service. That needs evidence of a run: an
// owner or a label. The name alone is none, because its number may be that of a customer. [Selectors.Doubt] and
// [View.RunOf] report the names that may still identify a run.

var (
	// generatedPart matches a part of a name that is a random suffix of Kubernetes, a timestamp or long counter, a hash, or
	// random letters with digits in several places.
	generatedPart = regexp.MustCompile(`^([bcdfghjklmnpqrstvwxz2456789]{5}|[0-9]{5,}|[0-9a-f]{7,}|[a-z]*([0-9]+[a-z]+)+[0-9]+[a-z]*)$`)
	uuidPart      = regexp.MustCompile(`-` + uuidPattern)
	// versionSuffix matches a version or a date of at least three numbers.
	versionSuffix = regexp.MustCompile(`-v?[0-9]+([-.t][0-9]+){2,}$`)
	runKey        = regexp.MustCompile(`(?i)(^|[^a-z])(run|execution)[-_.]?u?id$`)
	revisionKey   = regexp.MustCompile(`(?i)(^|/)(revision|deployment)$`)
	revisionValue = regexp.MustCompile(`^(.+)-[0-9]+$`)
	// launcherKey matches the labels that workflow engines and CI runners set on the workloads of a run.
	launcherKey = regexp.MustCompile(`(?i)/(workflow|pipelinerun|taskrun)$|(^|[^a-z])job[-_.]?id$|` +
		`^(spark-app-selector|jenkins/label|job\.runner\.gitlab\.com/pod)$`)
	// analysisJob matches the name of a Job that measures a metric for Argo Rollouts: UID.METRIC.NUMBER.
	analysisJob = regexp.MustCompile(`^` + uuidPattern + `\.(.+)\.[0-9]+$`)
	// numberSuffix matches a number that baseName removes, but that is too high for a replica that a person named.
	numberSuffix = regexp.MustCompile(`-([1-9][0-9]{2}|[0-9]{4,5})$`)
)

// minGenerated is the length of the shortest generated part of a name, in bytes.
const minGenerated = 5

func isGenerated(part string) bool {
	return len(part) >= minGenerated && !realWords["-"+part] && generatedPart.MatchString(part)
}

// lastingName returns the name that a workload's service has in every run and revision, and on every node.
func lastingName(pod string, owner Owner, l Labels) string {
	name := generalName(pod, owner, l)
	return cmp.Or(launch{pod, owner, l, name}.job(), name)
}

// generalName is like lastingName, but knows the formats of no particular tool. Earlier releases used it as the name of the
// service.
func generalName(pod string, owner Owner, l Labels) string {
	name := nameOfRun(pod, owner, withoutPlacement(l))
	if base := revisedName(name, l); base != "" {
		return base
	}
	job := jobName(l)
	if owner.Kind == "Job" {
		job = owner.Name
	}
	switch {
	case job != "":
		return withoutJobRun(name, job, l)
	case hasLastingOwner(pod, owner, l):
		return name
	case owner.Name == "" && !hasRunLabel(l):
		return givenName(pod, name, l)
	case owner.Name == "" && name == pod:
		name = withoutRunID(name, l)
	}
	return withoutGeneratedParts(name)
}

// hasRunLabel reports whether a label shows that a workload was created for one run.
func hasRunLabel(l Labels) bool {
	for key := range l {
		if runKey.MatchString(key) || launcherKey.MatchString(key) {
			return true
		}
	}
	return false
}

// givenName returns the service of a workload that a person named. name is the result of nameOfRun, which takes some
// numbers, as in db-1001 and db-24567, for the suffix of a replica.
func givenName(pod, name string, l Labels) string {
	stem := strip(numberSuffix, pod)
	lostNumber := stem != pod && stem == baseName(pod) && hasParts(name, stem)
	if lostNumber && application("", l) == (Service{}) {
		return pod
	}
	return name
}

// nameOfRun returns the name of a workload's service with the parts that identify a run. Up to v0.4.0, that was the name
// of the service.
func nameOfRun(pod string, owner Owner, l Labels) string {
	if name := ownerName(pod, owner, l); name != "" {
		return name
	}
	if name := ownerFromLabels(pod, l); name != "" {
		return name
	}
	return cmp.Or(nameFromLabels(pod, l), baseName(pod))
}

func withoutPlacement(l Labels) Labels {
	for key := range l {
		if isPlacement(key) {
			out := maps.Clone(l)
			maps.DeleteFunc(out, func(key, _ string) bool { return isPlacement(key) })
			return out
		}
	}
	return l
}

// revisedName returns the name of the service that a numbered revision belongs to, or "" if name is not that of a revision.
// For example, it returns "web" for a name that begins with "web-00002", if a revision or deployment label has the value
// "web-00002" and another label has the value "web".
func revisedName(name string, l Labels) (base string) {
	for key, value := range l {
		if !strings.HasPrefix(name, value) || !hasParts(name, value) || !revisionKey.MatchString(key) {
			continue
		}
		// A Deployment that a person numbered, such as shard-2 with deployment=shard-2, is not a revision.
		if key == "deployment" && l[templateHashes[0]] != "" {
			continue
		}
		if m := revisionValue.FindStringSubmatch(value); m != nil && hasLabelValue(m[1], l) && len(m[1]) > len(base) {
			base = m[1]
		}
	}
	return base
}

// hasLastingOwner reports whether a workload belongs to an owner that is not created for a run, whatever its name.
func hasLastingOwner(pod string, owner Owner, l Labels) bool {
	switch owner.Kind {
	case "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "CronJob", "Node":
		return true
	}
	if hasControllerLabels(l) {
		return true
	}
	if owner.Name != "" && pod != owner.Name && strip(ordinalSuffix, pod) == owner.Name {
		return true // a numbered member of its owner
	}
	for key := range l {
		if strings.Contains(key, "/") && clusterKey.MatchString(key) { // a member of a cluster that an operator manages
			return true
		}
	}
	return false
}

// controllerLabels are set by controllers whose workloads replace each other under one name.
var controllerLabels = slices.Concat(templateHashes, composeLabels, []string{
	"controller-revision-hash", "statefulset.kubernetes.io/pod-name", "com.docker.swarm.service.name", "PODMAN_SYSTEMD_UNIT",
})

func isControllerLabel(key string) bool { return slices.Contains(controllerLabels, key) }

func hasControllerLabels(l Labels) bool {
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
	if base := strip(versionSuffix, job); base != job {
		return base
	}
	if name == job {
		name = withoutRunID(name, l)
	}
	for {
		stem, last := cutLastPart(name)
		if !isGenerated(last) {
			return name
		}
		name = stem
	}
}

// withoutRunID removes the last part from the name of a workload that has a label with the ID of a run. The part is kept
// if it also occurs in another label, other than one that just repeats the name.
func withoutRunID(name string, l Labels) string {
	stem, last := cutLastPart(name)
	if len(last) < minGenerated {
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

// withoutGeneratedParts removes the generated parts of a name, except for the first part.
func withoutGeneratedParts(name string) string {
	stripped := strip(versionSuffix, uuidPart.ReplaceAllString(name, ""))
	parts := strings.Split(stripped, "-")
	rest := slices.DeleteFunc(parts[1:], isGenerated)
	kept := append(parts[:1], rest...)
	return cmp.Or(strings.Join(kept, "-"), name)
}

// cutLastPart splits a name at its last hyphen. last is empty if the name has only one part.
func cutLastPart(name string) (stem, last string) {
	if at := strings.LastIndexByte(name, '-'); at > 0 {
		return name[:at], name[at+1:]
	}
	return name, ""
}

// hasParts reports whether text occurs in a name as whole hyphen-separated parts: "a-b-c" has "b-c", but "a-bb" does not have "b".
func hasParts(name, text string) bool { return strings.Contains("-"+name+"-", "-"+text+"-") }

// namesRun reports whether a text has a generated part that the name of the service lacks.
func namesRun(text, service string) bool {
	parts := strings.Split(text, "-")
	return slices.ContainsFunc(parts[1:], func(part string) bool { return isGenerated(part) && !hasParts(service, part) })
}

func jobName(l Labels) string { return cmp.Or(l["batch.kubernetes.io/job-name"], l["job-name"]) }

// isRun reports whether a workload is one run of its service, as the pod of a Job or of a workflow is.
func (w *Workload) isRun() bool {
	if jobName(w.Labels) != "" || w.isLaunched() {
		return true
	}
	if hasControllerLabels(w.Labels) {
		return false
	}
	return namesRun(w.Name, w.Service.Name) || withoutRunID(w.Name, w.Labels) != w.Name
}
