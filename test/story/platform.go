package story

// A platform is where the containers run, and how the user reaches Bulkhead.
type platform struct {
	weight    int // how often it is drawn
	newEngine func(*world) engine
	hostCount int // default: 1

	compose    bool // services belong to Compose projects instead of namespaces
	ownNetwork bool // the engine connects the containers, so there are no network options
	slow       bool // it takes long to start, so its stories are longer
	kubernetes bool // it needs the programs of KUBE_BIN
	team       bool // the user has the role edit in the main project, and nothing else
	folder     bool // commands write to a folder, which is applied after each of them
}

var platforms = map[string]platform{
	"compose":        {weight: 6, newEngine: newImitatedDocker, compose: true},
	"compose-folder": {weight: 3, newEngine: newImitatedDocker, compose: true, folder: true},
	"cni":            {weight: 6, newEngine: newCNIHost},
	"two-hosts":      {weight: 2, newEngine: newCNIHost, hostCount: 2},
	"dockerd":        {weight: 1, newEngine: newRealDocker, compose: true, ownNetwork: true, slow: true},

	"kubernetes": {weight: 10, newEngine: newCluster, kubernetes: true, slow: true},
	"team":       {weight: 3, newEngine: newCluster, kubernetes: true, slow: true, team: true},
	"folder":     {weight: 5, newEngine: newCluster, kubernetes: true, slow: true, folder: true},
}

// An engine starts and stops the containers of a platform.
type engine interface {
	// prepare completes the configuration of the hosts, before their daemons start.
	prepare()
	// start names a pod, creates its network and has Bulkhead attach it. The error is Bulkhead's.
	start(*pod) error
	stop(*pod)
	// settle waits until the daemons have received what was written elsewhere.
	settle()
	close()
}
