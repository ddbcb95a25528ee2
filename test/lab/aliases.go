// Package lab lets the tests of other modules build a cluster on one machine: a network namespace for each node and
// pod, a real CNI chain, and a bulkheadd on each node. It needs root.
//
// [Up] creates a [Lab] from Kubernetes manifests, [Open] finds an existing one, and [Down] removes it. The types are
// aliases of those in internal/lab, where their fields and methods are documented.
package lab

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// The types of a lab.
type (
	As      = lab.As
	Chain   = lab.Chain
	Lab     = lab.Lab
	Net     = lab.Net
	Node    = lab.Node
	Options = lab.Options
	Outside = lab.Outside
	Pod     = lab.Pod
	Port    = lab.Port
	Probe   = lab.Probe
	Process = lab.Process
	Shape   = lab.Shape
	State   = lab.State
	Traffic = lab.Traffic
	VIP     = lab.VIP
)

// The privileges of a program in a pod.
const (
	User  = lab.User
	Raw   = lab.Raw
	Admin = lab.Admin
)

// The traffic that a network fault affects.
const (
	All    = lab.All
	Gossip = lab.Gossip
)

// ErrNoLab is returned for the name of a lab that is not up.
var ErrNoLab = lab.ErrNoLab

// Up creates a lab.
func Up(ctx context.Context, o Options) (*Lab, error) { return lab.Up(ctx, o) }

// Open returns a lab that is already up.
func Open(name string) (*Lab, error) { return lab.Open(name) }

// Down removes a lab and ends its processes.
func Down(name string) error { return lab.Down(name) }

// List returns the names of the labs that are up.
func List() ([]string, error) { return lab.List() }

// ChainNames returns the names of the built-in CNI chains.
func ChainNames() []string { return lab.ChainNames() }

// FindBin returns the directory of Bulkhead's programs. If given is empty, it is searched for.
func FindBin(given string) (string, error) { return lab.FindBin(given) }

// Programs builds Bulkhead's programs into a temporary directory, unless BULKHEAD_BIN names one.
func Programs() (remove func(), err error) { return lab.Programs() }

// ParseProbes parses a JSON list of probes.
func ParseProbes(data []byte) ([]Probe, error) { return lab.ParseProbes(data) }

// RunAgent runs the process that serves the listeners and probes of the lab in dir.
func RunAgent(ctx context.Context, dir string) error { return lab.RunAgent(ctx, dir) }

// RunPlugin runs the lab's own CNI plugin.
func RunPlugin() { lab.RunPlugin() }

// RunRelay forwards the frames of a port of the lab's bridge, with the delay and loss of s.
func RunRelay(ctx context.Context, port string, s Shape) error { return lab.RunRelay(ctx, port, s) }
