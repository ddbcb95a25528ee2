package downtime

import (
	"cmp"
	"errors"
	"time"
)

// Order is one use of the emergency switch.
type Order struct {
	Time time.Time `json:"time"`
	Who  string    `json:"who"`
}

// Request has the uses of the emergency switch that no daemon has applied yet.
type Request struct {
	On      *Order    `json:"on,omitempty"`
	Lift    *Order    `json:"lift,omitempty"`  // it came after On
	First   *Order    `json:"first,omitempty"` // an earlier On, which has already removed the rules
	Written time.Time `json:"written"`         // distinguishes requests
}

// Removal returns the use since which the node has no rules, or nil. A lift does not restore them.
func (r Request) Removal() *Order { return cmp.Or(r.First, r.On) }

// Outcome is what "bulkheadd switch" prints.
type Outcome struct {
	Node      string `json:"node"`
	Workloads int    `json:"workloads"`           // that the command has opened
	Kept      int    `json:"kept,omitempty"`      // workloads that stay in quarantine
	ByDaemon  bool   `json:"byDaemon,omitempty"`  // the daemon answered after all
	Unused    bool   `json:"unused,omitempty"`    // there was nothing to change
	Clustered bool   `json:"clustered,omitempty"` // the node has peers, which only a daemon can notify

	Removal    *Order   `json:"removal,omitempty"`    // see [Request.Removal]; set only for a lift, and for a check
	NotStarted []string `json:"notStarted,omitempty"` // refused containers that still do not run
}

// ExitNotStarted is the exit code of "bulkheadd switch" if the switch is on, but its Outcome has NotStarted.
const ExitNotStarted = 3

// PutRequest leaves a request for the next daemon. A daemon that is still running restarts when it finds it.
func (f Files) PutRequest(r Request) error {
	r.Written = time.Now()
	return f.write(f.path(requestSuffix), r)
}

// Request returns the request that waits for a daemon.
func (f Files) Request() (Request, bool) {
	var r Request
	if !f.readCurrent(requestSuffix, &r) {
		return Request{}, false
	}
	return r, true
}

// Finish removes a request, unless another one has replaced it.
func (f Files) Finish(r Request) error {
	if current, found := f.Request(); found && !current.Written.Equal(r.Written) {
		return nil
	}
	return remove(f.path(requestSuffix))
}

// RemoveStale removes the switch and the request if they do not count. A daemon calls it before its first heartbeat,
// which would renew them.
func (f Files) RemoveStale() (err error) {
	for _, suffix := range []string{requestSuffix, switchSuffix} {
		if !f.readCurrent(suffix, new(any)) {
			err = errors.Join(err, remove(f.path(suffix)))
		}
	}
	return err
}

// SetSwitch records whether the daemon has the switch on for every service.
func (f Files) SetSwitch(on bool) error {
	if !on {
		return remove(f.path(switchSuffix))
	}
	return f.write(f.path(switchSuffix), true)
}

// SwitchIsOn reports whether containers may start without the daemon.
func (f Files) SwitchIsOn() bool {
	if r, found := f.Request(); found {
		return r.On != nil && r.Lift == nil
	}
	return f.readCurrent(switchSuffix, new(bool))
}
