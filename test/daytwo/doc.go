// Package daytwo tests generated policy on real clustered servers. Each is learned while it has one member. Under
// enforcement it then grows to three, loses its first member, and takes it back with an empty disk. The server's own
// client decides whether each step worked.
//
// A script in testdata describes one server. Its first line lists the ports that the manifest declares, and it
// defines these functions, which run in a pod's own directory:
//
//	serve [PEER]   runs a member at $IP, which joins PEER if given
//	members N      succeeds on a member if the cluster has N working members
//	use ADDRESS    writes and reads through a member, from the client's pod
//	support        optional: runs a dependency in the pod at $SUPPORT
package daytwo
