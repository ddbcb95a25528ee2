package declared

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/published"
)

// Dependency is declared and was not observed. The client of a Service port that nobody called is unknown, as is
// the server of a CronJob that has not run: that end of the key is zero.
type Dependency struct {
	flow.Key
	Reason string
}

// Complete reports whether both ends are known, so that the dependency can be accepted as an edge.
func (d Dependency) Complete() bool { return d.Client != flow.End{} && d.Server != flow.End{} }

// String describes the dependency in one line.
func (d Dependency) String() string {
	switch {
	case d.Complete():
		return d.Key.String() + ": " + d.Reason
	case d.Client != flow.End{}:
		return d.Client.String() + ": " + d.Reason
	}
	return d.Server.String() + " " + flow.PortName(d.Protocol, d.Port) + ": " + d.Reason
}

// Unseen returns the dependencies that have neither traffic nor a review decision, sorted.
func Unseen(edges []flow.Edge, v *identity.View, refs []Reference, cronJobs []identity.Workload) []Dependency {
	used, decided := usage(edges)
	out := slices.Concat(unseenReferences(edges, v, refs, decided), unseenCronJobs(cronJobs, used), unseenPorts(v, used))
	slices.SortFunc(out, func(a, b Dependency) int { return cmp.Or(a.Compare(b.Key), strings.Compare(a.Reason, b.Reason)) })
	return slices.CompactFunc(out, func(a, b Dependency) bool { return a.Key == b.Key })
}

// unseenCronJobs returns the CronJobs that have made no connection.
func unseenCronJobs(cronJobs []identity.Workload, used map[flow.Key]bool) (out []Dependency) {
	for _, job := range cronJobs {
		k := flow.Key{Client: podEnd(job.Service)}
		if !used[k] && !job.HostNetwork {
			reason := fmt.Sprintf("no connection of this CronJob was seen; run it once before you enforce: "+
				"kubectl -n %s create job %s%s --from=cronjob/%[2]s", job.Namespace, job.Name, ManualSuffix)
			out = append(out, Dependency{k, reason})
		}
	}
	return out
}

// unseenPorts returns the ports of Services and the published ports that no client has called.
func unseenPorts(v *identity.View, used map[flow.Key]bool) (out []Dependency) {
	isUsed := func(k flow.Key) bool { return used[k] }
	for i := range v.Services {
		s := &v.Services[i]
		for _, p := range s.Ports {
			if keys := targets(v, s, p, flow.End{}); len(keys) > 0 && !slices.ContainsFunc(keys, isUsed) {
				reason := fmt.Sprintf("no client was seen on port %d of the Service %s/%s", p.Port, s.Namespace, s.Name)
				out = append(out, Dependency{keys[0], reason})
			}
		}
	}

	const listed = 16 // of one workload, which may publish a large range
	for _, w := range v.Workloads {
		ports := published.Ports(w, nil)
		for _, p := range ports[:min(len(ports), listed)] {
			if k := (flow.Key{Server: podEnd(w.Service), Protocol: p.Protocol, Port: p.Port}); !used[k] {
				out = append(out, Dependency{k, "no client was seen on this published port"})
			}
		}
	}
	return out
}

// ManualSuffix ends the name of a Job that a user creates from a CronJob. Its pods belong to the CronJob's service.
const ManualSuffix = "-manual"

// IsManualRun reports whether a pod belongs to a Job that a user created from a CronJob, under the suggested name.
func IsManualRun(w *identity.Workload) bool {
	job := cmp.Or(w.Labels["batch.kubernetes.io/job-name"], w.Labels["job-name"])
	return strings.HasPrefix(job, w.Service.Name+ManualSuffix)
}

// usage returns the keys of the edges that had traffic, and of those that have a review decision. For each edge, used
// also has two partial keys: its client alone, and its server with the port. A node's probes do not count as use.
func usage(edges []flow.Edge) (used, decided map[flow.Key]bool) {
	used = map[flow.Key]bool{}
	decided = map[flow.Key]bool{}
	for i := range edges {
		e := &edges[i]
		if !e.Decision.At.IsZero() {
			decided[e.Key] = true
		}
		if e.Passed()+e.Denied() > 0 && e.Client.Kind != identity.Node {
			used[e.Key] = true
			used[flow.Key{Client: e.Client}] = true
			used[serverPort(e.Key)] = true
		}
	}
	return used, decided
}

// targets returns the edges that a call to a Service's port would make, sorted. DNS needs no rule, and is omitted.
func targets(v *identity.View, s *identity.KubeService, p identity.ServicePort, client flow.End) []flow.Key {
	return targetsAmong(v.Behind(s.Namespace, s.Name), v, s, p, client)
}

// targetsAmong is like targets for a Service that selects the given workloads.
func targetsAmong(selected []*identity.Workload, v *identity.View, s *identity.KubeService, p identity.ServicePort,
	client flow.End) (out []flow.Key) {
	protocol := cmp.Or(p.Protocol, identity.TCP)
	add := func(w *identity.Workload, port uint16) {
		if w != nil && !w.HostNetwork && port != 0 && p.Port != identity.DNSPort {
			out = append(out, flow.Key{Client: client, Server: podEnd(w.Service), Protocol: protocol, Port: port})
		}
	}
	for _, w := range selected {
		if p.TargetName != "" {
			add(w, w.PortNamed(p.TargetName, protocol))
		} else if len(s.Selector) > 0 {
			add(w, cmp.Or(p.Target, p.Port))
		}
	}
	for _, e := range s.Endpoints {
		if e.PortName == p.Name {
			add(v.Owner(e.Addr), e.Port)
		}
	}
	slices.SortFunc(out, flow.Key.Compare)
	return slices.Compact(out)
}

func podEnd(s identity.Service) flow.End { return flow.End{Kind: identity.Pod, Service: s} }

// serverPort returns a key without its client.
func serverPort(k flow.Key) flow.Key {
	return flow.Key{Server: k.Server, Protocol: k.Protocol, Port: k.Port}
}
