package live

import (
	"encoding/json"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// serverManagedFields lists the metadata fields that the API server maintains.
var serverManagedFields = []string{"creationTimestamp", "generation", "managedFields", "resourceVersion", "selfLink", "uid"}

// lastApplied is the annotation in which kubectl keeps a copy of the whole object.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// objectFields are the undecoded fields of a JSON object.
type objectFields map[string]json.RawMessage

// decode is like [json.Unmarshal] for the whole object.
func (f objectFields) decode(into any) error {
	if fields, ok := into.(*objectFields); ok {
		*fields = f
		return nil
	}
	return json.Unmarshal(marshal(f), into)
}

// readPolicy converts a policy to text, including its unknown fields.
func readPolicy(kind Kind, decode func(into any) error) (*item, error) {
	var all, metadata objectFields
	if err := decode(&all); err != nil {
		return nil, err
	}
	var t struct {
		APIVersion string       `json:"apiVersion"`
		Metadata   meta         `json:"metadata"`
		Status     PolicyStatus `json:"status"`
	}
	if err := errors.Join(json.Unmarshal(marshal(withoutSpec(all)), &t), json.Unmarshal(all["metadata"], &metadata)); err != nil {
		return nil, err
	}
	o := &Object{Kind: kind}
	o.readManager(metadata)
	removeManagedMetadata(metadata)
	delete(all, "status")
	all["metadata"] = marshal(metadata)
	if t.APIVersion == "" { // the items of a list omit it
		all["apiVersion"] = marshal(resources[kind].group + "/" + resources[kind].versions[0])
		all["kind"] = marshal(kind.One())
	}
	doc := newPolicyDocument(all)
	text, err := doc.text()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", kind.One(), Key(t.Metadata.Namespace, t.Metadata.Name), err)
	}
	o.Policy = text
	if kind.Native() {
		status := t.Status
		o.Generation = t.Metadata.Generation
		o.ResourceVersion = t.Metadata.ResourceVersion
		o.Status = &status
		for _, c := range status.Conditions {
			if c.Type == ConditionAccepted && c.ObservedGeneration == o.Generation {
				o.Accepted = c.Status == metav1.ConditionTrue
				o.Refused = c.Status == metav1.ConditionFalse
			}
		}
	}
	out := itemOf(o, &t.Metadata)
	metadata["uid"] = marshal(t.Metadata.UID) // unlike the text, Data has the UID, so that Restore can read it
	all["metadata"] = marshal(metadata)
	o.Data = doc.data()
	return out, nil
}

// removeManagedMetadata deletes the parts of a policy's metadata that the API server and kubectl maintain.
func removeManagedMetadata(metadata map[string]json.RawMessage) {
	for _, field := range serverManagedFields {
		delete(metadata, field)
	}
	var annotations map[string]json.RawMessage
	if err := json.Unmarshal(metadata["annotations"], &annotations); err != nil {
		return // the annotations are absent or invalid
	}
	delete(annotations, lastApplied)
	if len(annotations) == 0 {
		delete(metadata, "annotations")
	} else {
		metadata["annotations"] = marshal(annotations)
	}
}

// marshal encodes a value that was decoded from JSON, so encoding cannot fail.
func marshal(v any) json.RawMessage {
	out, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return out
}
