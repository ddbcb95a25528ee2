package kube

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// skipsPatch reports whether an object is a patch that [Reader.OnPatch] has received. A patch has the kind and name of
// an object, but lacks fields that Kubernetes requires.
func (l *loader) skipsPatch(o object) bool {
	if l.onPatch == nil {
		return false
	}
	spec := child(o.node, "spec")
	if o.kind == "CronJob" {
		spec = child(child(spec, "jobTemplate"), "spec")
	}
	template := child(spec, "template")
	containers := child(child(template, "spec"), "containers")

	// An object that is usable but not complete is a patch only beside a complete one.
	var usable, complete bool
	switch o.kind {
	case "Service":
		complete = cmp.Or(child(spec, "selector"), child(spec, "externalName")) != nil
		usable = cmp.Or(child(spec, "ports"), child(spec, "clusterIP"), child(spec, "externalName")) != nil
	case "Job", "CronJob":
		complete = child(child(template, "spec"), "restartPolicy") != nil
		usable = containers != nil
	default:
		complete = child(spec, "selector") != nil
		usable = child(child(template, "metadata"), "labels") != nil && (complete || containers != nil)
	}

	name := o.name()
	if child(child(o.node, "metadata"), "namespace") == nil {
		name = cmp.Or(l.defaultNamespace, corev1.NamespaceDefault) + "/" + name
	}
	key := o.kind + " " + name
	wasComplete, exists := l.complete[key]
	if !usable || wasComplete && !complete {
		l.onPatch(key, fmt.Sprintf("%s:%d", o.file, o.line(o.node)))
		return true
	}
	if exists && complete && !wasComplete { // the patch came first, and this object replaces it
		l.onPatch(key, l.seen[key])
	}
	l.complete[key] = complete
	return false
}
