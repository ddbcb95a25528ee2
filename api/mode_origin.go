package api

import "time"

// ModeOrigin says where the mode of a service comes from. Daemons before v0.6.0 leave it empty; they also ignore the
// modes that policies carry.
type ModeOrigin struct {
	Source  string `json:"source,omitempty"`  // one of the ModeFrom constants
	Policy  string `json:"policy,omitempty"`  // for ModeFromPolicy and ModeFromLimit, the policy that carries a mode
	MaxMode string `json:"maxMode,omitempty"` // the mode that the service has if a policy for it carries enforce

	Response *ModeResponse `json:"response,omitempty"` // for ModeFromResponse
}

// ModeResponse is an automatic response that keeps a service in mode enforce for a while.
type ModeResponse struct {
	Alert   string    `json:"alert"` // the ID of the alert whose acknowledgement ends it
	Until   time.Time `json:"until"`
	OwnMode string    `json:"ownMode,omitempty"` // the mode that a command has set for the service, which returns afterwards
}

// The sources of a mode, from the lowest precedence to the highest.
const (
	ModeFromConfig      = "configuration"
	ModeFromLabel       = "label" // of the Namespace
	ModeFromPolicy      = "policy"
	ModeFromLimit       = "limit"      // a policy carries a stricter mode than the Namespace permits
	ModeFromAnnotation  = "annotation" // of the Namespace
	ModeFromAll         = "all"        // a command for all services
	ModeFromSwitch      = "switch"     // the emergency switch
	ModeFromApplication = "application"
	ModeFromService     = "service"
	ModeFromResponse    = "response" // an automatic response to an alert
)
