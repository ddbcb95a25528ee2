// Package docker makes Docker wait for a container's rules before it starts the container's process.
//
// Docker calls no CNI plugin, and from version 28 on it creates a container's interfaces after all OCI hooks have run.
// The only step that has the network and still blocks the process is the runtime's start command. [Installer]
// therefore registers a shell script as the default runtime, which calls [Wrap] and then the real runtime.
//
// A container stores the name of its runtime. The script belongs to no package and works without Bulkhead, so such
// containers can still start after Bulkhead is removed.
package docker
