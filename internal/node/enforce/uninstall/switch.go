package uninstall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/internal/docker"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/files/unixsocket"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// answerWait is how long a daemon may take for a trivial request before it counts as frozen.
	answerWait = 2 * time.Second
	// applyWait is how long a daemon that answers may take for the switch.
	applyWait = 8 * time.Second
	// killWait limits the wait for the end of a frozen daemon.
	killWait = 2 * time.Second
)

// Switch turns the emergency switch of one node on or off, whether or not its daemon works. Without a daemon, it removes
// the rules of all workloads that are not in quarantine, and leaves a request that lets containers start and that the
// next daemon applies.
//
// Only root can do that, locally or through pods/exec in Bulkhead's namespace. Both can also call the daemon.
type Switch struct {
	Config config.Config // its Socket selects the daemon; the rest counts only if that has left no settings
	Who    string
	Lift   bool
	Check  bool // change nothing

	Progress io.Writer // receives a line for each container that Docker had given up
}

// Run changes the switch. A refusal of the daemon is final.
func (s Switch) Run(ctx context.Context) (downtime.Outcome, error) {
	files := downtime.Files(s.Config.Socket)
	settings, found := files.Settings()
	if !found {
		settings = SettingsOf(&s.Config)
	}
	out := downtime.Outcome{Node: settings.Node, Clustered: settings.Clustered}
	waiting, _ := files.Request()
	if s.Check {
		out.Removal = waiting.Removal()
		return out, nil
	}

	result, err := s.callDaemon(ctx)
	var refusal *api.Error
	if err == nil || errors.As(err, &refusal) && refusal.Code != api.NotReady && refusal.Code != api.Stopping {
		out.ByDaemon, out.Workloads = true, result.Workloads
		return out, err
	}

	if s.Lift {
		out.Removal = waiting.Removal()
	}
	hasRun := found || !files.LastBeat().IsZero() || s.Config.StateDir != "" && exists(filepath.Join(s.Config.StateDir, store.FileName))
	if !hasRun || s.Lift && !files.SwitchIsOn() {
		out.Unused = true
		return out, nil
	}
	if err := checkCaller(settings); err != nil {
		return out, err
	}

	order := &downtime.Order{Time: time.Now(), Who: s.Who}
	request, _ := files.Request() // a daemon may have taken it meanwhile
	if s.Lift {
		request.Lift = order
		return out, files.PutRequest(request)
	}
	out.Workloads, out.Kept, err = s.open(settings, downtime.Request{On: order, First: request.Removal()})
	if settings.Docker != "" {
		out.NotStarted = docker.StartAllRefused(ctx, settings.Docker, s.Config.Socket, s.Progress)
	}
	return out, err
}

// SettingsOf returns the part of a configuration that the switch needs.
func SettingsOf(c *config.Config) downtime.Settings {
	s := downtime.Settings{Node: c.Node, Holder: c.Holder, Docker: c.Docker, Clustered: c.Cluster != nil, NetNS: ownCookie()}
	s.SignedOnly = c.Cluster != nil && c.Cluster.Unsigned == config.UnsignedRefuse
	return s
}

// ownCookie identifies the network namespace of the process. It is 0 after an error.
func ownCookie() uint64 {
	cookie, _ := netns.Cookie(netns.OwnPath)
	return cookie
}

func checkCaller(settings downtime.Settings) error {
	switch {
	case settings.SignedOnly:
		return errors.New("this node refuses changes without a signature (cluster.unsigned: refuse); " +
			"to remove its rules, stop bulkheadd and run: bulkheadd release")
	case os.Geteuid() != 0:
		return errors.New("only root can use the emergency switch without the daemon")
	case settings.NetNS != 0 && settings.NetNS != ownCookie():
		return errors.New("the daemon ran in another network namespace; run this command there")
	}
	return nil
}

// callDaemon sends the change to the daemon, if that answers a trivial request first.
func (s Switch) callDaemon(ctx context.Context) (api.ApplyResult, error) {
	plain := api.NewClient(s.Config.Socket)
	defer plain.Close()
	probe, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	if _, err := plain.Generation(probe, 0); err != nil && !errors.As(err, new(*api.Error)) {
		return api.ApplyResult{}, err
	}

	request := api.ApplyRequest{Mode: policy.Learn.String(), Services: []string{"*"}}
	if s.Lift {
		request = api.ApplyRequest{Do: api.DoLift}
	}
	ctx, cancel = context.WithTimeout(ctx, applyWait)
	defer cancel()
	return api.NewClientWithTransport(s.Config.Socket, onBehalf{s.Config.Socket, s.Who}).Apply(ctx, request)
}

// onBehalf is a transport to a daemon that names the user for whom root calls.
type onBehalf struct{ socket, who string }

func (t onBehalf) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(api.HeaderUser, url.PathEscape(t.who))
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", t.socket)
	}
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
}

// open removes the rules, and returns the number of workloads that had some, and of those that stay in quarantine.
func (s Switch) open(settings downtime.Settings, request downtime.Request) (released, kept int, err error) {
	// The store is left alone: a frozen daemon has its lock, and it may be what crashes a daemon.
	cfg := config.Config{Socket: s.Config.Socket, Holder: settings.Holder}
	leaveRequest := func() error {
		return errors.Join(store.CopiesBeside(cfg.Socket).MarkReleased(), downtime.Files(cfg.Socket).PutRequest(request))
	}

	// The request comes first, so that a daemon that starts from now on enforces nothing. Only the quarantines precede it.
	restoreErr := downtime.Files(cfg.Socket).RestoreQuarantines(s.Config.StateDir)
	_ = leaveRequest() // the second call reports the error
	list, errs := managedNamespaces(cfg, nil)
	unlock, err := server.Alone(cfg.Socket)
	if err != nil && !holderHasAll(list) {
		unlock, err = killDaemon(cfg.Socket)
		errs = append(errs, err)
	}
	if err == nil {
		defer unlock()
	}
	others, guards := withoutQuarantined(list, downtime.Files(cfg.Socket).Quarantines())
	released, err = releaseFound(others, guards, io.Discard)

	// A daemon that has started meanwhile has lost its tables. It restarts when it finds the second request.
	return released, len(list) - len(others), errors.Join(append(errs, restoreErr, err, leaveRequest())...)
}

// withoutQuarantined closes the namespaces that are in quarantine. It returns the others, and the host interfaces whose
// guards must stay.
func withoutQuarantined(list []*managedNamespace, quarantines downtime.Quarantines) (others []*managedNamespace, guards map[string]bool) {
	guards = map[string]bool{}
	for _, n := range list {
		if !quarantines.Has(n.record.ID) { // a name could also be that of a workload with ordinary rules
			others = append(others, n)
			continue
		}
		for _, ifc := range n.record.Interfaces {
			guards[ifc.Host] = ifc.Host != ""
		}
		_ = n.close() // nothing was written
	}
	return others, guards
}

// holderHasAll reports whether every table can be deleted through a socket from the holder.
func holderHasAll(list []*managedNamespace) bool {
	hasNode := slices.ContainsFunc(list, func(n *managedNamespace) bool { return n.isNode })
	return hasNode && !slices.ContainsFunc(list, func(n *managedNamespace) bool { return n.owner == nil })
}

// killDaemon ends a daemon that owns tables and does not answer, and takes its lock.
func killDaemon(socket string) (unlock func(), err error) {
	pid, err := unixsocket.Listener(socket)
	if err == nil {
		err = unix.Kill(pid, unix.SIGKILL)
	}
	killErr := err // it may have ended by itself
	for deadline := time.Now().Add(killWait); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if unlock, err = server.Alone(socket); err == nil {
			return unlock, nil
		}
	}
	return nil, fmt.Errorf("the daemon owns rules that the holder does not have: %w", errors.Join(killErr, err))
}
