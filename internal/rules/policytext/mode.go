package policytext

import (
	"maps"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ModeOf returns the mode that a policy in a text carries. It is Learn if there is none.
func ModeOf(text string, key policy.Key) policy.Mode {
	list, _ := policy.ParseAmong(key.Name, []byte(text)) // an invalid text carries nothing
	for i := range list {
		if list[i].Key() == key && !list[i].Shadow {
			return list[i].WorkloadMode()
		}
	}
	return policy.Learn
}

// SetMode returns a text in which one policy carries a mode. The text may have further documents.
func SetMode(text string, key policy.Key, mode policy.Mode) (string, error) {
	if ModeOf(text, key) == mode {
		return text, nil
	}
	return Update(text, key, func(p *policy.Policy) { AnnotateMode(p, mode) })
}

// AnnotateMode makes a policy carry a mode. It replaces the map of annotations, which may be shared.
func AnnotateMode(p *policy.Policy, mode policy.Mode) {
	annotations := map[string]string{}
	maps.Copy(annotations, p.Annotations)
	annotations[policy.WorkloadModeAnnotation] = mode.String()
	p.Annotations = annotations
}

// KeepModeIfInvalid gives a policy the mode of its previous version if its own is mistyped, so that a typo does not end
// enforcement. An API server stores such a policy, and [policy.ParseClosed] drops the annotation.
func KeepModeIfInvalid(p, previous *policy.Policy) {
	if _, valid := p.Annotations[policy.WorkloadModeAnnotation]; valid || previous.WorkloadMode() == policy.Learn {
		return
	}
	var doc struct {
		Metadata struct{ Annotations map[string]string }
	}
	_ = yaml.Unmarshal([]byte(p.Text), &doc) // it was parsed before
	if _, written := doc.Metadata.Annotations[policy.WorkloadModeAnnotation]; written {
		AnnotateMode(p, previous.WorkloadMode())
	}
}
