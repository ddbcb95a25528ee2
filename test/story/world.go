package story

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab/bpfpath"
)

// The ports of the calls. Every container listens on both of its ports, and every outside host on its one.
const (
	webPort      = 8080
	dataPort     = 5432
	outsidePort  = 443
	dnsPort      = 53
	echoPort     = 8125 // of UDP, in the services that have the option udp
	recursorPort = 5335 // of a DNS server that only the application's resolver queries
	sidecarPort  = 6432 // it listens only on loopback
)

const gossipPort = "7946"

var servicePorts = []int{webPort, dataPort}

// A world is the machines and the application of one story.
type world struct {
	platform
	programs programs

	engine  engine
	network []string
	kernel  string // see story.kernel
	dir     string

	outside *space
	zone    *zone
	hosts   []*host
	writes  chan write // of the running command; nil where a change is one transaction

	interjections chan func() // what the user does elsewhere while a command waits at a prompt; nil without a terminal

	routes   map[netip.AddrPort]bpfpath.Service // of the Services
	backends []netip.Addr                       // to which connections may still be translated

	flight          flight
	heldConnections chan *net.TCPConn // see [holdRequest]
	heldResponses   chan func()

	services     []*service
	declared     []call     // the calls that the application makes
	resolver     netip.Addr // of the containers that start from now on
	started      int        // the number of pods so far
	partitioned  bool
	deniesBogons bool // a policy of that kind was applied
	overloaded   bool // a DNS response took longer than [aliasWait]

	digests       map[string]*policyDigest // by text
	outsideFolder map[string]bool          // the projects with a policy that the folder lacks

	stops map[string][]time.Time // of the pods with an address

	numbered  int          // the highest number of a host so far
	vacated   *host        // the last node that was deleted, while nobody has its address
	nextAddrs []netip.Addr // of the next pod, if they are not from the range of its host

	unattached bool // the next pod belongs to a node without a daemon

	agent          *service // see managed.go
	agentReached   bool     // it was allowed to call the webhook after the last turn
	apiServerMoves int
	balancer       netip.Addr // its address, once it has moved
}

// A service is one part of the application.
type service struct {
	id            string // PROJECT/NAME at its first deployment; steps use it
	project, name string // the project is a namespace in Kubernetes
	app, tier     string // labels
	host          *host
	pods          []*pod

	job, stateful, published, resolves bool
	recurses                           bool // it answers on recursorPort
	hook                               bool // its Job belongs to a release instead of a CronJob
	echoes                             bool // it answers on echoPort
	exposed                            bool // it has a Service, unless it belongs to Compose

	gitLab   bool   // on the imitated Docker, a GitLab runner starts it instead of Compose
	storedAs string // the name that the daemon has given to such a service
	builtFor string // on Docker, "docker compose build" has made its image for this PROJECT/NAME

	clusterIP    netip.Addr // of that Service
	firstBackend *pod

	forwarded bool           // in Kubernetes, another Service gives webPort a node port
	entry     netip.AddrPort // the cluster IP of that Service, and the node port

	shares *service // it has no network of its own, and uses this service's
	cookie []byte   // the DNS cookie of its queries
}

// A pod is a running container.
type pod struct {
	*space
	service   *service
	host      *host
	id, name  string
	serial    int
	veth, mac string
	addrs     []netip.Addr // one for each family
	resolver  netip.Addr
	listeners []net.Listener // nil while it drains
	loopbacks []loopback
}

// open creates the machines of a story. Call close even if it fails.
func (w *world) open(s story) {
	w.platform, w.network, w.kernel = platforms[s.platform], s.network, s.kernel
	var err error
	w.dir, err = os.MkdirTemp(scratch, "story")
	must(err)

	w.digests = map[string]*policyDigest{}
	w.routes = map[netip.AddrPort]bpfpath.Service{}
	w.heldConnections, w.heldResponses = make(chan *net.TCPConn, 1), make(chan func(), 1)

	first := w.families()[0]
	w.resolver = netip.MustParseAddr(first.router)
	w.zone = &zone{family: first, moves: map[string]int{}}
	w.outside = newSpace(false)
	w.wireOutside()
	w.listen(w.outside, outsidePort)
	w.zone.serve(w.outside, netip.AddrPortFrom(w.resolver, dnsPort))

	w.numbered = max(w.hostCount, 1)
	for i := range w.numbered {
		w.hosts = append(w.hosts, w.newHost(i+1))
	}
	for _, h := range w.hosts {
		w.wireHost(h)
		if address := func(number int) string { return net.JoinHostPort(fmt.Sprintf(first.link, number), gossipPort) }; len(w.hosts) > 1 {
			h.config["cluster"] = object{"name": "story", "bind": address(h.number), "seeds": []string{address(1), address(2)}}
		}
	}

	w.routePods()

	w.engine = w.newEngine(w)
	w.engine.prepare()
	for _, h := range w.hosts {
		w.prepareRuntime(h)
		h.startDaemon()
	}
}

// prepareRuntime starts what runs on a host before its daemon.
func (w *world) prepareRuntime(h *host) {
	if w.has("nri") && !w.compose {
		h.offerNRI()
	}
	if w.has("holder") {
		h.startHolder()
	}
}

func (w *world) close() {
	for _, h := range w.hosts {
		kill(h.daemon) // first, so that it spends no time on what follows
	}
	w.flight.close()
	if w.engine != nil {
		w.engine.close()
	}
	for _, s := range w.services {
		for _, p := range s.pods {
			p.close()
		}
	}
	for _, h := range w.hosts {
		h.close()
	}
	if w.outside != nil {
		w.outside.close()
	}
	os.RemoveAll(w.dir)
}

// service returns the service with an ID, or nil.
func (w *world) service(id string) *service {
	return find(w.services, func(s *service) bool { return s.id == id })
}

// running returns the services that have a pod with a network of its own.
func (w *world) running() []*service {
	return filter(w.services, func(s *service) bool { return len(s.pods) > 0 && s.shares == nil })
}

// stored returns the name under which Bulkhead stores a service.
func (w *world) stored(s *service) string {
	if s.storedAs != "" {
		return s.storedAs
	}
	if w.compose {
		return "default/" + s.project + "-" + s.name
	}
	return s.project + "/" + s.name
}

// spellings returns the names of a service that a user may type, with -n project.
func (w *world) spellings(s *service, project string) []string {
	out := []string{s.project + "/" + s.name, w.stored(s)}
	if project == s.project && s.name != "dns" { // alone, that word stands for the resolvers
		out = append(out, s.name)
	}
	return out
}

// named returns the service that a name stands for, or nil.
func (w *world) named(name, project string) *service {
	return find(w.services, func(s *service) bool { return slices.Contains(w.spellings(s, project), name) })
}

// startPod starts one more pod of a service. It returns the error of the container runtime.
func (w *world) startPod(s *service) error {
	w.started++
	p := &pod{
		service: s, host: s.host, serial: w.started, resolver: w.resolver,
		id:   fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, w.started))),
		veth: fmt.Sprint("veth", w.started), mac: fmt.Sprintf("02:00:00:00:00:%02x", w.started),
	}
	slot := 10 + w.started
	if s.resolves { // its clients know its address
		slot = 2
	}
	for _, f := range w.families() {
		p.addrs = append(p.addrs, netip.MustParseAddr(fmt.Sprintf(f.pods, s.host.number, slot)))
	}

	if w.nextAddrs != nil {
		p.addrs, w.nextAddrs = w.nextAddrs, nil
		s.host.borrowed = append(s.host.borrowed, p.addrs)
		w.routePods()
	}

	err := w.engine.start(p)
	s.pods = append(s.pods, p)
	if err != nil || s.shares != nil {
		return err
	}
	w.openPorts(p)
	p.openLoopbacks()
	if s.echoes {
		for _, addr := range p.addrs {
			w.echo(p.space, netip.AddrPortFrom(addr, echoPort))
		}
	}
	if s.resolves {
		w.zone.serve(p.space, netip.AddrPortFrom(p.addrs[0], w.resolverPort()))
	}
	if s.recurses {
		w.zone.serve(p.space, netip.AddrPortFrom(p.addrs[0], recursorPort))
	}
	return nil
}

// resolverPodPort is the port to which the Service of a resolver sends its queries.
const resolverPodPort = 5353

// resolverPort is the port of a resolver in a container. In Kubernetes, a Service leads to it.
func (w *world) resolverPort() uint16 {
	if w.compose {
		return dnsPort
	}
	return resolverPodPort
}

// stopPods stops the oldest pods of a service, until keep are left.
func (w *world) stopPods(s *service, keep int) {
	for _, other := range w.services {
		if other.shares == s && len(s.pods) > keep {
			w.stopPods(other, 0)
		}
	}
	for len(s.pods) > keep {
		p := s.pods[0]
		s.pods = s.pods[1:]
		w.flight.end(func(s *stream) bool { return slices.Contains(s.pods, p) })
		w.noteStop(p)
		w.engine.stop(p)
	}
}

func (w *world) noteStop(p *pod) {
	if w.stops == nil {
		w.stops = map[string][]time.Time{}
	}
	for _, addr := range p.addrs {
		w.stops[addr.String()] = append(w.stops[addr.String()], time.Now())
	}
}

// settle waits until all daemons know the same pods, policies and modes, and have applied them.
func (w *world) settle() {
	if w.partitioned {
		return
	}
	w.engine.settle()

	var want []string
	for _, s := range w.running() {
		for _, p := range s.pods {
			want = append(want, w.stored(s)+" "+p.name)
		}
	}
	slices.Sort(want)

	var got []string
	confirmed := false
	agree := func() bool {
		confirmed = true
		for _, h := range w.hosts {
			var ok bool
			got, ok = w.podsKnownTo(h)
			confirmed = confirmed && ok
			if !slices.Equal(got, want) {
				return false
			}
		}
		return !slices.ContainsFunc(w.hosts[1:], func(h *host) bool { return h.intent() != w.hosts[0].intent() })
	}
	if !poll(patience, agree) {
		must(fmt.Errorf("the daemons do not agree on policies, modes and pods: got %q, want %q", got, want))
	}

	// Rules that the kernel refuses stay unconfirmed. The laws decide whether that is right.
	poll(10*time.Second, func() bool { return confirmed || agree() && confirmed })
	w.routeServices()
	w.forgetEndedBackends()
}

// podsKnownTo returns the pods that a daemon knows completely, and whether their rules are confirmed.
func (w *world) podsKnownTo(h *host) (pods []string, confirmed bool) {
	var workloads []struct {
		Name, Service string
		Ports         []string
		Protection    struct{ Status string }
	}
	h.get("/v1/workloads", &workloads)

	confirmed = true
	for _, l := range workloads {
		namespace, _, _ := strings.Cut(l.Service, "/")
		if namespace == daemonNamespace || namespace == agentNamespace || !w.compose && len(l.Ports) == 0 { // ports come with the Pod object
			continue
		}
		pods = append(pods, l.Service+" "+l.Name)
		confirmed = confirmed && l.Protection.Status != "unconfirmed"
	}
	slices.Sort(pods)
	return pods, confirmed
}

// intent returns the policies and modes of a daemon in a form that can be compared.
func (h *host) intent() string {
	var policies []struct{ Mode, YAML string }
	var modes []struct{ Service, Mode string }
	h.get("/v1/policies", &policies)
	h.get("/v1/modes", &modes)
	return fmt.Sprint(policies, modes)
}

// find returns the first element that matches, or the zero value.
func find[T any](list []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		found = list[i]
	}
	return found
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}
