package dnsmatch

// The default domains of the names that Kubernetes and Podman answer themselves.
const (
	ClusterDomain = "cluster.local"
	PodmanDomain  = "dns.podman"
)
