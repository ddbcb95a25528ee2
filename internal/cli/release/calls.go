package release

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// named returns the dependencies on the hosts that workloads name, except those that were declared and denied before.
func (c *checker) named() (out []dependency) {
	standing, unresolved := map[api.Dependency]bool{}, map[api.Dependency]bool{}
	for _, f := range c.before.read(c.before.content).Findings {
		for _, d := range c.before.resolve(f) {
			if !d.hint && !c.before.satisfies(d) {
				standing[d.row()] = true
			}
			if !c.before.resolves(d.ends) {
				unresolved[d.row()] = true
			}
		}
	}

	// Running workloads can be clients of the release, but their hints and unknowns are not its concern.
	own := c.after.read(c.release)
	c.unknowns = append(c.unknowns, own.Unknowns...)
	all := own
	if len(c.world.pods)+len(c.world.containers) > 0 {
		all = c.after.read(c.after.content)
	}
	for _, source := range all.Unused {
		if _, ofRelease := c.release.settings[source]; ofRelease {
			c.unknowns.add(declared.UnknownClient, source.String(), "it names hosts, but no workload in the input refers to it")
		}
	}

	undated := c.undated(own.Findings)
	for _, f := range lastOfEach(all.Findings, func(f declared.Finding) any { return f }) {
		ofRelease := slices.Contains(c.deployed, f.Client) || slices.Contains(c.deployed, f.Server)
		list := c.after.resolve(f)
		if len(list) == 0 && ofRelease && !f.Hint && f.Port != identity.DNSPort && len(f.Calls(c.after.view)) == 0 {
			c.unknowns.add(declared.UnknownHost, f.Client.String(),
				fmt.Sprintf("it names the Service %s, whose pods are not known or use the host's network", f.Service))
		}
		for _, d := range list {
			// A rule for addresses may have allowed the call, but not if its lookup is denied from now on.
			isNew := !standing[d.row()] || (!unresolved[d.row()] && !c.after.resolves(d.ends))
			if !isNew || !ofRelease && d.hint || c.world.unneeded.has(d) {
				continue
			}
			if c.world.refused.has(d) { // the decision stands, but this release may depend on the call
				d.reason += " A user has denied this call."
				d.hint, d.settled = true, true
				if ofRelease {
					out = append(out, d)
				}
				continue
			}
			unused := c.answer(declaredQuestion(d.row())) == unusedChoice
			d.hint = d.hint || unused
			d.settled = unused || unresolved[d.row()]
			d.undated = undated[f.Reference]
			out = append(out, d)
		}
	}
	return out
}

// read returns what the pods and containers of a part of the state declare.
func (s *state) read(part content) *declared.Declarations {
	out := declared.ReadPods(part.pods, s.content.settings, s.view, nil)
	if len(part.containers) > 0 {
		more := declared.ReadContainers(s.withServers(part.containers))
		out.Findings = append(out.Findings, more.Findings...)
		out.Unknowns = append(out.Unknowns, more.Unknowns...)
	}
	return out
}

// withServers adds the other containers, which those in a list may call.
func (s *state) withServers(list []declared.Container) []declared.Container {
	out := slices.Clone(list)
	listed := map[identity.Service]bool{}
	networks := map[string][]string{} // by project
	for _, c := range list {
		listed[c.Service] = true
		project := c.Labels[projectLabel]
		networks[project] = lastOfEach(append(networks[project], c.Networks...), func(name string) any { return name })
	}
	for _, c := range s.content.containers {
		if !listed[c.Service] {
			listed[c.Service] = true
			c.OnlyServer = true
			out = append(out, c)
		}
	}

	// The networks of a running container are not known. It may be on those of its project, and on the external ones.
	for _, w := range s.view.Workloads {
		if !listed[w.Service] && !w.HostNetwork {
			out = append(out, declared.Container{
				Service: w.Service, Hosts: []string{w.Name, w.Labels[serviceLabel]}, Labels: w.Labels, OnlyServer: true,
				Networks: slices.Concat(networks[w.Labels[projectLabel]], s.content.externalNetworks),
			})
		}
	}
	return out
}

// resolve returns a dependency on each server of a finding.
func (s *state) resolve(f declared.Finding) (out []dependency) {
	clients := s.workloads[f.Client]
	if len(clients) == 0 || clients[0].HostNetwork {
		return nil
	}
	if f.Service == declared.APIService {
		return []dependency{s.toAPIServer(clients[0], f.Reason)}
	}

	at := map[flow.End]int{}
	for _, k := range f.Calls(s.view) {
		if i, found := at[k.Server]; found {
			out[i].ports = append(out[i].ports, on(k.Protocol, k.Port)...)
			continue
		}

		d := dependency{ends: declared.Call{Client: clients[0]}, ports: on(k.Protocol, k.Port), reason: f.Reason, hint: f.Hint}
		switch {
		case k.Server.Addr.IsValid():
			d.ends.Outside = declared.Block(identity.Single(k.Server.Addr))
		case k.Server.Name != "":
			d.ends.Outside = declared.Host(k.Server.Name)
			d.ends.Outside.Lookup = cmp.Or(f.Record, k.Server.Name)
			if f.Alias {
				d.ends.Outside.Lookup = ""
			}
		default:
			d.ends.Server = s.server(k.Server.Service, f.Service, clients[0])
			if d.ends.Server == nil && k.Server == k.Client && f.Service.Name != "" && !f.Member {
				d.ends.Server = replicaOf(clients[0]) // a call to its own Service leaves even a single pod
			}
			if d.ends.Server == nil {
				continue
			}
			d.hint = d.hint || k.Server == k.Client && !f.Member // it may only announce its own address
		}
		if k.Port == 0 {
			d.ports = s.listening(d.ends.Server)
			d.morePorts = true
		}
		at[k.Server] = len(out)
		out = append(out, d)
	}
	return out
}

// server returns a workload of a service other than the client, or nil. It prefers one that a Service selects.
func (s *state) server(service, front identity.Service, client *identity.Workload) *identity.Workload {
	for _, w := range slices.Concat(s.view.Behind(front.Namespace, front.Name), s.workloads[service]) {
		if w.Service == service && w != client && !w.HostNetwork {
			return w
		}
	}
	return nil
}

func replicaOf(w *identity.Workload) *identity.Workload {
	replica := *w
	replica.ID += " replica"
	replica.Addrs = nil
	return &replica
}

// listening returns the ports of a container by its Compose file, or else by its policy. w may be nil.
func (s *state) listening(w *identity.Workload) []identity.ContainerPort {
	for i := range s.content.containers {
		if c := &s.content.containers[i]; w != nil && c.Service == w.Service && len(c.Listens()) > 0 {
			return c.Listens()
		}
	}
	if len(s.own(w, policy.Ingress)) == 0 {
		return nil
	}
	return s.portsInRules(w, policy.Ingress)
}

// routed returns the dependencies of the routes of the release.
func (c *checker) routed() (out []dependency) {
	table := routes.New(c.after.content.routes, c.after.view, nil)
	table.Known = c.world.controllers
	for i := range c.release.routes {
		if o := &c.release.routes[i]; o.IsRoute() {
			for _, r := range table.Of(o) {
				out = append(out, c.backends(r)...)
			}
		}
	}
	return out
}

func (c *checker) backends(r routes.Route) (out []dependency) {
	name := r.Object.String()
	for _, reason := range r.Skipped {
		c.unknowns.add(declared.UnknownRoute, name, reason)
	}
	d := dependency{reason: "Declared by the " + name + "."}
	if !r.HasClient() {
		c.unknowns.add(declared.UnknownRoute, name, r.UnknownController())
		if r.Likely == nil {
			return nil
		}
		r.Controller = r.Likely
		d = dependency{reason: "It may serve the " + name + ", or only configure its proxy.", hint: true}
	}

	for _, b := range r.Backends {
		if b.Port == 0 {
			c.unknowns.add(declared.UnknownRoute, name, fmt.Sprintf("the Service %s or its pods are not known", b.Service))
			continue
		}
		d.ends = declared.OfRoute(&r, b)
		d.ports = on(b.Protocol, b.Port)
		out = append(out, d)
	}
	return out
}
