// Command bulkhead-cni is the chained CNI plugin. A container runtime passes its request in CNI_* variables and on
// stdin; see package cni. With a subcommand, it adds itself to the runtime's plugin chain or removes itself; see
// package cni/install.
package main

import (
	"os"

	"github.com/containernetworking/cni/pkg/skel"

	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/holdercmd"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "hook" {
		os.Exit(hook(os.Args[2:], os.Stdin, os.Stdout, os.Stderr))
	}
	if len(os.Args) > 1 && os.Args[1] == "docker-runtime" {
		os.Exit(dockerRuntime(os.Args[2:], os.Stderr))
	}
	if len(os.Args) > 1 && os.Args[1] == "holder" {
		os.Exit(holdercmd.Main("bulkhead-cni", os.Args[2:], os.Stderr))
	}
	if _, calledByRuntime := os.LookupEnv("CNI_COMMAND"); !calledByRuntime && len(os.Args) > 1 {
		os.Exit(install.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	skel.PluginMainFuncs(install.Funcs(), cni.Versions, "CNI plugin bulkhead-cni "+version.Release())
}
