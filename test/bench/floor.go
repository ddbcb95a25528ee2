package main

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// floor is the least that an ADD can take with rules like ours: a plugin that passes the result on, and the
// kernel's time for rules that are worked out already, by a program that has its sockets open.
type floor struct {
	dir, chain string
	both       bool // IPv4 and IPv6
	held       map[string]*firewall.Namespace
}

// passOn is a plugin for libcni, which writes the configuration's keys sorted and in one line.
const passOn = `#!/bin/sh
[ "$CNI_COMMAND" = ADD ] || exit 0
IFS= read -r conf
conf=${conf#*'"prevResult":'}
printf %s "${conf%,'"type":'*}"
`

func newFloor(both bool) (*floor, error) {
	bin, err := lab.FindBin("")
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "bulkhead-bench-")
	if err != nil {
		return nil, err
	}
	f := &floor{dir: dir, chain: filepath.Join(dir, "chain.json"), both: both, held: map[string]*firewall.Namespace{}}
	err = errors.Join(os.Symlink(filepath.Join(bin, "bulkhead-lab"), filepath.Join(dir, "bulkhead-lab")),
		os.Symlink(filepath.Join(bin, "cni"), filepath.Join(dir, "cni")),
		os.WriteFile(filepath.Join(dir, "pass-on"), []byte(passOn), 0o755),
		os.WriteFile(f.chain, []byte(`{"plugins": [{"type": "bridge"}, {"type": "pass-on"}]}`), 0o644))
	if err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

func (f *floor) close() error {
	var err error
	for _, ns := range f.held {
		err = errors.Join(err, ns.Close())
	}
	return errors.Join(err, os.RemoveAll(f.dir))
}

// apply gives a pod the rules that the daemon gives a new one, and says how long the kernel made them.
func (f *floor) apply(l *lab.Lab, name string) (time.Duration, error) {
	pod, err := l.Pod(name)
	if err != nil {
		return 0, err
	}
	node := l.Nodes[0].Path()
	ifc, err := eth0(node, pod)
	if err != nil {
		return 0, err
	}
	rules := firewall.Compile(firewall.Spec{Mode: policy.Learn, Interfaces: []firewall.Interface{ifc}, Hear: true, IPv6Later: !f.both})
	ns, err := firewall.Open(firewall.Config{NetNS: pod.Path(), Node: node, Interfaces: []firewall.Interface{ifc}, Want: rules})
	if err != nil {
		return 0, err
	}
	f.held[name] = ns
	start := time.Now()
	_, err = ns.Apply(rules)
	return time.Since(start), err
}

func (f *floor) remove(name string) error { return f.held[name].Remove() }
