package identity

import (
	"maps"
	"net/netip"
	"slices"
)

// serviceUpdate applies changes of Service objects to a view that is being built.
type serviceUpdate struct {
	table *serviceTable
	view  *View

	addrs    []netip.Addr // addresses of the changed Services, before and after
	backends []*Workload  // backends of the changed Services, before and after
}

// replace replaces the Services with the given name by those in now.
func (u *serviceUpdate) replace(name Service, now []KubeService) {
	v := u.view
	for _, s := range u.table.byName[name] {
		u.table.remove(s)
		u.note(s)
	}
	old, found := items(v.served).Delete(workloadList{listKey: listKey{name.Namespace, name.Name}})
	if found {
		u.backends = append(u.backends, old.workloads()...)
	}
	delete(v.endpoints, name)
	for i := range now {
		u.add(&service{now[i]})
	}
}

// add adds a Service and records the workloads that it selects.
func (u *serviceUpdate) add(s *service) {
	v := u.view
	u.table.add(s, v.servicesSorted)
	u.note(s)
	if _, known := v.endpoints[s.name()]; !known && len(s.Selector) == 0 {
		v.endpoints[s.name()] = s.Endpoints
	}
	var selected []Change
	for _, w := range v.candidates(s) {
		if len(w.Addrs) > 0 && s.Selects(w) {
			selected = append(selected, Change{After: w})
			u.backends = append(u.backends, w)
		}
	}
	changes := listChanges{{s.Namespace, s.Name}: selected}
	changes.apply(v.served)
}

// note records the addresses and endpoints of a Service that was added or removed.
func (u *serviceUpdate) note(s *service) {
	u.addrs = append(u.addrs, s.Addrs...)
	for _, e := range s.Endpoints {
		u.backends = append(u.backends, s.standIn(e))
	}
}

// candidates returns a short list that includes all workloads that a Service selects.
func (v *View) candidates(s *service) []*Workload {
	if len(s.Selector) == 0 {
		return nil
	}
	best := v.In(s.Namespace)
	for k, val := range s.Selector {
		if list := v.Labelled(k, val); len(list) < len(best) {
			best = list
		}
	}
	return best
}

// finish rebuilds the ports of the changed addresses, and returns their old and new keys.
func (u *serviceUpdate) finish() (keys []VIPKey) {
	v := u.view
	u.addrs = normalAddrs(u.addrs)
	// Both v.keys and u.addrs are sorted, so one pass replaces the keys of each changed address.
	rest := v.keys
	next := make([]VIPKey, 0, len(v.keys)+len(u.addrs))
	for _, a := range u.addrs {
		from, to := portRange(rest, a)
		oldKeys := rest[from:to]
		newKeys := u.updateName(a)
		keys = append(keys, oldKeys...)
		keys = append(keys, newKeys...)
		next = append(next, rest[:from]...)
		next = append(next, newKeys...)
		rest = rest[to:]
	}
	v.keys = append(next, rest...)
	keys = sortedVIPs(keys)
	for _, key := range keys {
		u.backends = appendBackends(u.backends, v.serviceBackends(key)) // the old backends
		u.updatePort(key)
		u.backends = appendBackends(u.backends, v.serviceBackends(key)) // the new backends
	}
	return keys
}

// updatePort updates the Service and the backends of one port, or removes the port if no Service has it.
func (u *serviceUpdate) updatePort(key VIPKey) {
	v := u.view
	delete(v.portServices, key)
	s, port := u.table.owner(key)
	if s == nil {
		v.setBackends(key, nil)
		items(v.fronts).Delete(front{key.Addr, key})
		return
	}
	if len(u.table.byAddr[key.Addr]) > 1 { // otherwise the address identifies the Service
		v.portServices[key] = s.name()
	}
	v.setBackends(key, u.table.backends(&v.snapshot, s, servicePort{key, port}))
	items(v.fronts).ReplaceOrInsert(front{key.Addr, key})
}

// updateName updates the entry of an address in VIPNames, and returns the address's ports.
func (u *serviceUpdate) updateName(a netip.Addr) (keys []VIPKey) {
	list := u.table.byAddr[a]
	if len(list) == 0 {
		delete(u.view.VIPNames, a)
		return nil
	}
	u.view.VIPNames[a] = list[0].name().String()
	for _, s := range list {
		for _, port := range s.Ports {
			keys = append(keys, VIPKey{Addr: a, Protocol: port.protocol(), Port: port.Port})
		}
	}
	return sortedVIPs(keys)
}

func appendBackends(out []*Workload, backends []Backend) []*Workload {
	for _, b := range backends {
		out = append(out, b.Workload)
	}
	return out
}

func sortedVIPs(keys []VIPKey) []VIPKey {
	slices.SortFunc(keys, compareVIPs)
	return slices.Compact(keys)
}

// updateServicesLocked applies the pending changes of Service objects to v and records them in d. It reports
// whether there were any.
func (ix *Index) updateServicesLocked(v *View, p pending, d *Delta) bool {
	if !p.allServices && len(p.services) == 0 {
		return false
	}
	u := serviceUpdate{table: ix.serviceTable, view: v}
	v.VIPNames = maps.Clone(v.VIPNames)
	v.endpoints = maps.Clone(v.endpoints)
	v.portServices = maps.Clone(v.portServices)
	if p.allServices {
		for name := range ix.serviceTable.byName {
			u.replace(name, nil)
		}
		for i := range v.Services {
			u.add(&service{v.Services[i]})
		}
	} else {
		for name := range p.services {
			var now []KubeService
			if i, found := findService(v.Services, name); found {
				now = v.Services[i : i+1]
			}
			u.replace(name, now)
			d.Services = append(d.Services, name)
		}
	}
	changedPorts := u.finish()
	d.VIPs = sortedVIPs(append(d.VIPs, changedPorts...))
	d.Backends = u.backends
	d.Whole = d.Whole || p.allServices || p.services[apiServerService]
	return true
}
