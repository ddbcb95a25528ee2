// Package kernelprofile lists the kernels that users have, by the features that they lack. The stories, the tests of
// platforms and the manual share the list.
//
// The features come from each platform's published kernel configuration.
package kernelprofile

import "slices"

// Variable is the environment variable with which a daemon simulates the lack of features.
const Variable = "BULKHEAD_KERNEL_WITHOUT"

// A Profile is the kernel of some platforms.
type Profile struct {
	Name      string // in a story; empty if Bulkhead does not run there, or if another profile lacks the same features
	Platforms string
	Release   string
	Without   string // the value of Variable
	Evidence  string
}

// The evidence that Bulkhead behaves as documented on a kernel.
const (
	booted    = "booted"
	simulated = "simulated"
	read      = "read"
)

// All has the profiles, in the order of the manual.
var All = []Profile{
	{"", "Debian 13", "6.12", "", booted},
	{"", "Bottlerocket, Talos 1.13", "6.12, 6.18", "", read},
	{"debian-12", "Debian 12", "6.1", "persist", booted},
	{"", "Ubuntu 24.04, Amazon Linux 2023", "6.8, 6.1", "persist", read},
	{"", "RHEL 9.3 to 9.7, as AlmaLinux builds it", "5.14", "persist", read},
	{"ubuntu-22.04", "Ubuntu 22.04", "5.15", "persist,egress", simulated},
	{"cos", "Container-Optimized OS (GKE)", "6.1", "persist,netdev,bridge,fwd,fib", simulated},
	{"azure-linux", "Azure Linux 3 on x86-64 (AKS)", "6.6", "persist,bridge,fwd,fib,socket", simulated},
	{"", "Azure Linux 3 on arm64", "6.6", "persist,fwd", read},
	{"", "Talos 1.9", "6.12", "bridge,socket", read},
	{"", "Talos 1.12", "6.18", "socket", read},
	{"flatcar", "Flatcar 3815", "6.1", "persist,destroy,socket", simulated},
	{"", "RHEL 9.2", "5.14", "persist,destroy", read},
	{"", "Oracle UEK 8", "", "destroy", read},
	{"", "WSL2", "", "destroy,socket,fwd", read},
	{"", "Raspberry Pi OS", "", "destroy,udpdiag", read},
	{"", "Photon 5, Mariner 2", "6.1, 5.15", "persist,netdev,bridge,objref,destroy", simulated},
	{"", "Debian 11, Amazon Linux 2", "5.10", "cookie,owner,persist,egress", booted + " (Debian)"},
}

// Named returns the profiles that have a name.
func Named() []Profile {
	return slices.DeleteFunc(slices.Clone(All), func(p Profile) bool { return p.Name == "" })
}

// Without returns the value of Variable for the profile with a name. It panics if there is none.
func Without(name string) string {
	return All[slices.IndexFunc(All, func(p Profile) bool { return p.Name == name })].Without
}
