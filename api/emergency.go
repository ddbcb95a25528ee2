package api

import "time"

// Emergency describes the emergency switch: mode learn for all services, overriding the declared modes. SetMode with
// service "*" and mode learn turns it on, and an ApplyRequest with DoLift turns it off.
type Emergency struct {
	Since      time.Time `json:"since,omitzero"`       // absent if the history no longer has the change
	Who        string    `json:"who,omitempty"`        // as in Generation
	Exceptions int       `json:"exceptions,omitempty"` // services that a command has set to another mode since
}
