package state

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Controller is a Deployment or a StatefulSet.
type Controller struct {
	Kind, Name string // as kubectl takes them
	Selector   metav1.LabelSelector
	Labels     identity.Labels // of its pod template
	Rolls      bool            // it replaces all its pods when the template changes
}
