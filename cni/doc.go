// Package cni implements the chained CNI plugin, which reports a new network namespace to the daemon and returns when
// its rules are active. Its entry points are [Add], [Check], [Del], [GC] and [Status], for the CNI skeleton; its main
// types are [Config] and [Journal].
//
// It judges nothing and touches no namespace: the daemon does. What an ADD has failed for it cuts off on
// the host's side. It never fails a DEL, for then the
// plugins before it would not run and their address would leak. It links no policy, YAML, nftables
// or cluster code.
//
// Source: https://github.com/containernetworking/cni/blob/spec-v1.1.0/SPEC.md.
package cni
