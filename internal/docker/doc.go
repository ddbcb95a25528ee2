// Package docker makes Docker wait for a container's rules before it starts the container's process.
//
// Docker calls no CNI plugin, and from version 28 on it creates a container's interfaces after all OCI hooks have run.
// The only step that has the network and still blocks the process is the runtime's start command. [Installer]
// therefore writes the wrapper, a shell script named runc that precedes the real one in the PATH of Docker's containerd.
// For Docker's containers it calls [Wrap], and for every caller it then runs the real runc. No setting of Docker and no
// container refers to the wrapper, so it also covers existing containers, and deleting it is safe.
//
// Where the wrapper cannot work, a similar script is registered in daemon.json as the default runtime, as v0.4.0 did on
// every host. That is a last resort: a container stores the name of its runtime, and does not start once another tool
// has rewritten the file. The registered script belongs to no package and works without Bulkhead.
//
// [Wrap] reads Docker's files, because the API blocks during a start.
package docker
