package firewall

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// ErrNoInterface means that the interface of a guard does not exist. Recent kernels accept a chain for a missing
// interface and wait for one of that name, so Apply checks this itself.
var ErrNoInterface = errors.New("no such interface")

// checkInterfaces verifies that the interface of each new guard exists and has the expected index.
func (ns *Namespace) checkInterfaces(want *Ruleset) error {
	if want == ns.applied && !ns.dirty {
		return nil
	}
	for _, ifc := range ruleset.SpecOf(want).Interfaces {
		if !ruleset.HasGuard(ifc) {
			continue
		}
		if err := ns.checkInterface(ifc); err != nil {
			return err
		}
	}
	return nil
}

// checkInterface verifies the device of an interface's guard, unless that guard is already active.
func (ns *Namespace) checkInterface(ifc Interface) error {
	file := ns.node
	where := "the node"
	name := ifc.Host
	place := AtNode
	if ifc.Host == "" {
		file = ns.file
		where = ns.path
		name = ifc.Name
		place = InWorkload
	}
	guard := &Table{Place: place, Family: ruleset.GuardFamily(ifc), Name: GuardPrefix + name}
	if ruleset.FindTable(ns.have, guard) != nil && !ns.dirty {
		return nil
	}
	var index uint32
	err := netns.EnterFile(file, func() (err error) {
		index, err = interfaceIndex(name)
		return err
	})
	if err != nil {
		return fmt.Errorf("guard of interface %s of %s: interface %s in %s: %w", ifc.Name, ns.path, name, where, err)
	}
	if ifc.Host != "" && ifc.HostIndex != 0 && int(index) != ifc.HostIndex {
		return fmt.Errorf("guard of interface %s of %s: interface %s of the node has index %d, not %d: %w; "+
			"it was replaced by another of that name", ifc.Name, ns.path, name, index, ifc.HostIndex, ErrNoInterface)
	}
	return nil
}

// interfaceIndex returns an interface's index in the namespace of the calling thread.
func interfaceIndex(name string) (uint32, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	req, err := unix.NewIfreq(name)
	if err != nil {
		return 0, fmt.Errorf("name %q: %w", name, err)
	}
	if err := unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, req); err != nil {
		if errors.Is(err, unix.ENODEV) {
			return 0, ErrNoInterface
		}
		return 0, err
	}
	return req.Uint32(), nil
}
