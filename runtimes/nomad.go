package runtimes

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/fsnotify/fsnotify"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// cniResults is where libcni caches each attachment, in a file named NETWORK-CONTAINER-INTERFACE. Bulkhead's CNI
// plugin cannot be chained to Nomad's own bridge network, so Nomad's allocations are discovered in this cache instead.
var cniResults = "/var/lib/cni/results"

// allocationFile matches a cache file whose container ID is a UUID, as those of Nomad are.
var allocationFile = regexp.MustCompile(`-([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})-eth0$`)

// nomadConfig is the directory that Nomad's packages create.
const nomadConfig = "/etc/nomad.d"

// maxCached limits the bytes that are read from a cache file.
const maxCached = 1 << 20

// NomadAllocation identifies an allocation by the CNI arguments that Nomad sends. ok is false for other runtimes.
func NomadAllocation(args map[string]string) (found Found, ok bool) {
	name, labels := naming.Allocation(args)
	if name == "" {
		return Found{}, false
	}
	return Found{Labels: labels, Namespace: args["NOMAD_NAMESPACE"], Name: name, Source: "nomad"}, true
}

// PortMappings returns the host ports in the runtimeConfig of a CNI request.
//
// Source: https://www.cni.dev/docs/conventions/#well-known-capabilities.
func PortMappings(runtimeConfig []byte) []PublishedPort {
	var sent struct {
		PortMappings []struct {
			HostIP, Protocol        string
			HostPort, ContainerPort int
		}
	}
	if json.Unmarshal(runtimeConfig, &sent) != nil {
		return nil
	}
	ports := portMap{}
	for _, m := range sent.PortMappings {
		key := strconv.Itoa(m.ContainerPort) + "/" + strings.ToLower(m.Protocol)
		ports[key] = append(ports[key], binding{m.HostIP, strconv.Itoa(m.HostPort)})
	}
	return ports.list()
}

// nomadAllocations lists the allocations that have a network and whose ID is not known.
func nomadAllocations(known func(id string) bool) (out []Container) {
	files, _ := os.ReadDir(cniResults) // most hosts have no such directory
	for _, f := range files {
		if m := allocationFile.FindStringSubmatch(f.Name()); m != nil && !known(m[1]) {
			if c, ok := readAllocation(filepath.Join(cniResults, f.Name()), m[1]); ok {
				out = append(out, c)
			}
		}
	}
	return out
}

func readAllocation(file, id string) (c Container, ok bool) {
	var cached struct {
		NetNS          string
		CNIArgs        [][2]string
		CapabilityArgs json.RawMessage
	}
	text, err := readPlain(file, maxCached)
	if err != nil || json.Unmarshal(text, &cached) != nil {
		return c, false // it is being written or removed
	}
	args := map[string]string{}
	for _, arg := range cached.CNIArgs {
		args[arg[0]] = arg[1]
	}
	info, err := os.Stat(file)
	if err != nil {
		return c, false
	}
	if _, err := os.Stat(cached.NetNS); err != nil { // cache files outlive a reboot
		return c, false
	}
	c = Container{ID: id, NetNS: cached.NetNS, Since: info.ModTime(), Resolvers: texts(HostResolvers())}
	c.Published = PortMappings(cached.CapabilityArgs)
	c.Found, ok = NomadAllocation(args)
	return c, ok
}

// mountTable lists the mounts of the node.
var mountTable = "/proc/self/mounts"

// nomadResolvConfs returns the resolv.conf files that Nomad writes when it starts the tasks of a group with a dns block.
// The location of the agent's directory is not known. The tasks are found in the mount table instead, because Nomad mounts
// a file system at ALLOCATION/TASK/secrets for each.
func nomadResolvConfs(id string) (out []string) {
	if !allocationFile.MatchString("-" + id + "-eth0") { // the ID is not a UUID, so it is not Nomad's
		return nil
	}
	text, _ := os.ReadFile(mountTable) // without it, no file is found
	for word := range strings.FieldsSeq(string(text)) {
		if task, ok := strings.CutSuffix(word, "/secrets"); ok && filepath.Base(filepath.Dir(task)) == id {
			out = append(out, filepath.Join(strings.ReplaceAll(task, `\040`, " "), "resolv.conf"))
		}
	}
	return out
}

// nomadInUse reports whether libcni's cache exists, and either Nomad is installed or the cache has an allocation.
func nomadInUse() bool {
	files, err := os.ReadDir(cniResults)
	if err != nil {
		return false
	}
	if _, err := os.Stat(nomadConfig); err == nil {
		return true
	}
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return allocationFile.MatchString(f.Name()) })
}

// WatchNomad reports allocations that get or lose their network until ctx ends. It returns immediately if the host
// shows no sign of Nomad.
func WatchNomad(ctx context.Context, notify func(id string, c Change)) error {
	if !nomadInUse() {
		return nil
	}
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return err
	}
	defer watcher.Close()
	if err := watcher.Add(cniResults); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-watcher.Errors:
			return err
		case e := <-watcher.Events:
			m := allocationFile.FindStringSubmatch(e.Name)
			switch {
			case e.Name == cniResults && e.Has(fsnotify.Remove):
				return nil
			case m != nil && e.Has(fsnotify.Remove):
				notify(m[1], Ends)
			case m != nil:
				notify(m[1], Starts)
			}
		}
	}
}
