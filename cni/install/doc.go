// Package install adds bulkhead-cni to the CNI configuration of a node's container runtime, reports its status and
// removes it.
//
// The chain is a file that the main network plugin wrote, mostly read by the runtime within a second of any
// change, and without it no container gets a network. So nothing is ever written in place: a whole file takes the
// place of the former one, the plugin is there before it is named, and of the file only the one element is ours.
//
//	install     find the folders → is the daemon there? → copy the plugin → keep the original → rename the new list
//	uninstall   the original, where the list is as we left it; else the list without our element
//
// Some networks also get a chained copy of their file; see copies.go.
//
// Where Podman has no CNI, the same commands write and remove its hook; see package cni.
//
// Ours stands last when it is put in: rules are made for what the plugins before it left, such as the MAC address
// of tuning, the redirects of bandwidth, istio-cni and linkerd-cni. Those of the meshes put themselves last as well
// whenever the file changes. They are let be: the daemon follows what they do later, and two that both insist would
// rewrite the file for ever.
package install
