// Package runtimes queries the node's container runtimes for containers and their labels. Its main types are [Sources],
// [Found] and [Container].
//
// A CNI ADD carries at most a name, and no labels. During the ADD, Podman holds the container's lock, so inspect and ps
// block, and containerd's CRI does not know the pod yet. Labels therefore come from sources that respond at that time:
//
//	containerd 1.x   the native API: the container record (containers.v1)
//	containerd 2.x   the native API: the sandbox record (sandbox.v1)
//	Podman 4, 5      the event log, whose "create" event precedes the ADD and has all labels
//	Docker, Nomad    the request itself: [DockerStart], [NomadAllocation]
//
// [Sources.Pods] lists the containers that are already running.
//
// The package changes nothing in a runtime. A missing runtime is not an error. Docker, Podman and nerdctl copy the labels
// of an image to its containers, so the package reads the image's configuration to tell them apart.
//
// Running containers are found through CRI, because the result cache of libcni lacks the namespace path in containerd
// 1.x.
package runtimes
