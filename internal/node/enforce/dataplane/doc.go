// Package dataplane applies the desired state to the network namespace of each local workload and reports what the
// kernel sees there. The [Manager] owns the table of workloads. Each workload has one goroutine, the only writer
// of its rules (reconcile.go). Other components see it as a read-only [Workload].
//
// The subpackages logguard, usage, names, tamper and probes observe a workload. Each owns its state and implements
// [monitor.Monitor]; monitors.go connects them.
//
// An ADD returns when the first packet can be filtered. The rules, the guard, the watch and the holder's socket exist
// by then, and local peers know the container. Counters, a second inspection and the store follow. IPv6 rules are
// deferred if no IPv6 address can be in use yet.
//
// A change wakes only the workloads that it can affect (affected.go). A policy or mode change wakes those whose own
// policies or mode differ, and those whose guard gets another list of enforcing workloads (up_to_date.go). Workloads in
// quarantine or with a shared address are always woken. Pods, Services, EndpointSlices and Nodes are applied one object
// at a time, and only their addresses are compiled again. Changes of resolvers, named networks or the API server's
// endpoints recompile everything. At most two full compilations and two large kernel updates run at once, which limits
// temporary memory.
//
// The sweep reconciles all workloads every 30 s, and is usually free. It reads the rules only if the transaction
// counter shows a foreign write, and otherwise every half hour. It reads interfaces, routes and traffic control every
// ten minutes. Every 30 to 60 minutes, each workload's result is compared with a full compilation.
//
// A start reads only the rules that may have changed. A clean shutdown stores a digest of each workload's rules and the
// nftables generation of the node. The next daemon skips a namespace if the holder kept its socket and its own generation
// is unchanged, and the guards if that of the node is unchanged too.
package dataplane
