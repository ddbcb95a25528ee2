package api

import "time"

// Kubernetes describes the connection to the API server.
type Kubernetes struct {
	Server  string    `json:"server"`
	Reached bool      `json:"reached"`
	Since   time.Time `json:"since"`           // when Reached last changed
	Error   string    `json:"error,omitempty"` // why it is not reached
	Synced  bool      `json:"synced"`          // all readable kinds were listed since the daemon started
	Heard   time.Time `json:"heard,omitzero"`  // when the server last responded

	Objects map[string]int `json:"objects"`           // known objects, by kind: "pods", "networkpolicies"
	Lag     float64        `json:"lag"`               // seconds from receiving the latest policy until it was active
	Missing []string       `json:"missing,omitempty"` // kinds that cannot be read, and why
	Wrong   []string       `json:"wrong,omitempty"`   // objects that are not active as written

	Digest   string `json:"digest,omitempty"`   // equal on nodes that have the same policies and modes from the server
	Applying bool   `json:"applying,omitempty"` // the workloads are still receiving them
}
