package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Versions are the protocol versions that the plugin speaks.
var Versions = version.PluginSupports("0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0")

// Funcs are the plugin's verbs for skel.
func Funcs() skel.CNIFuncs {
	return skel.CNIFuncs{Add: Add, Check: Check, Del: Del, GC: GC, Status: Status}
}

// Add returns when the container's rules are active, and prints prevResult as it came. Where it
// fails, the host's ends of the container's interfaces are down: see [linksDown].
//
// Errors: code 7 for a wrong configuration or no prevResult, 8 for what is no container's
// namespace, 11 when the daemon is away or not ready (with failurePolicy open the attachment is
// journalled instead and ADD succeeds), 100 when the daemon refuses, 999 when it could not.
func Add(args *skel.CmdArgs) error {
	c, req, e := attachment("ADD", args)
	if e != nil {
		return e
	}
	result, err := resultIn(c.PrevResult, c.Version)
	if err != nil {
		return fail(types.ErrInvalidNetworkConfig, err, "network %q: prevResult cannot be passed on", c.Network)
	}
	if err := add(c, req); err != nil {
		if open := linksDown(args.Netns, req.Interfaces); open != nil {
			fmt.Fprintf(os.Stderr, "bulkhead-cni: ADD %s/%s failed: %v\n", args.ContainerID, args.IfName, open)
		}
		var e *types.Error
		if errors.As(err, &e) {
			return e
		}
		return addError(err, c, req.Args["K8S_POD_NAME"] != "")
	}
	_, err = os.Stdout.Write(append(result, '\n'))
	return err
}

// add asks for an attachment until a daemon answers, for as long as is worth while, or lets it through.
func add(c *Config, req api.CNIRequest) error {
	if c.Open {
		ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
		defer cancel()
		err := call(ctx, c, req)
		if away(err) {
			return letThrough(ctx, c, req, err)
		}
		return err
	}
	wait := restartWait
	if req.Args["K8S_POD_NAME"] != "" {
		if wait = kubeletWait; c.Timeout == defaultTimeout {
			c.Timeout = wait // a daemon that starts answers when it is ready
		}
	}
	for last := time.Now().Add(wait); ; time.Sleep(againEvery) {
		err := ask(c, req)
		var answer *api.Error
		if err == nil || errors.As(err, &answer) || errors.Is(err, context.DeadlineExceeded) || time.Now().After(last) {
			return err
		}
	}
}

// A new container waits for a daemon that is being replaced. A host's service is back within a second, and a person
// waits for the error. A DaemonSet's pod takes longer, and a kubelet tries again only ten seconds after an error.
const (
	restartWait = 2 * time.Second
	kubeletWait = 20 * time.Second
)

// letThrough journals an attachment that the daemon could not take. The daemon reads the journal
// after it listens; so that it cannot miss what is written in that moment, it is asked once more
// afterwards.
func letThrough(ctx context.Context, c *Config, req api.CNIRequest, cause error) error {
	j := Journal{Dir: c.PendingDir}
	err := j.Add(Pending{Time: time.Now().UTC(), Cause: cause.Error(), Request: req})
	if err == nil {
		if err = j.Announce(c.Socket); err != nil {
			err = errors.Join(err, j.Remove(req.ContainerID, req.IfName))
		}
	}
	if err != nil {
		return fail(types.ErrTryAgainLater, fmt.Errorf("%w; %w", cause, err),
			"%s, and failurePolicy open could not journal the container; try again later", awaySentence(cause, c.Timeout))
	}
	err = call(ctx, c, req)
	if away(err) {
		fmt.Fprintf(os.Stderr, "bulkhead-cni: %s/%s runs without rules until bulkheadd adopts it: %v\n", req.ContainerID, req.IfName, cause)
		return nil
	}
	return errors.Join(err, j.Remove(req.ContainerID, req.IfName))
}

// Check compares the kernel with what should be there; the daemon does it. Errors: 101 with what differs,
// also where the daemon does not know the container; else as Add.
func Check(args *skel.CmdArgs) error {
	c, req, e := attachment("CHECK", args)
	if e != nil {
		return e
	}
	if err := ask(c, req); err != nil {
		return daemonError("CHECK", err, c)
	}
	return nil
}

// Del tells the daemon that the attachment is gone. It never fails: the runtime would not run the
// plugins before us, and the address would leak. What it could not say now, the daemon's own sweep
// for dead namespaces finds.
func Del(args *skel.CmdArgs) error {
	note := func(err error) {
		if err != nil {
			fmt.Fprintf(os.Stderr, "bulkhead-cni: DEL %s/%s: %v\n", args.ContainerID, args.IfName, err)
		}
	}
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		note(e)
	}
	if c == nil {
		return nil
	}
	if id, err := namespaceAt(args.Netns); err == nil && isHost(id) {
		// A runtime may tear down a pod that shares the host's namespace. The path goes no
		// further; the skeleton, which would fail the call for it afterwards, is told to let be.
		args.Netns, args.NetnsOverride = "", "1"
	}
	req := request("DEL", args, c)
	note(describe(&req, args, c))
	note(Journal{Dir: c.PendingDir}.Remove(args.ContainerID, args.IfName))
	note(ask(c, req))
	return nil
}

// GC removes what belongs to no attachment of the list. A call without the list proves nothing
// about what lives and is an error.
func GC(args *skel.CmdArgs) error {
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		return e
	}
	if !c.ValidSet {
		return fail(types.ErrInvalidNetworkConfig, nil,
			"network %q: no cni.dev/valid-attachments; nothing was cleaned, because only an explicit empty list means that no attachment is valid", c.Network)
	}
	req := request("GC", args, c)
	req.Valid = make([]api.CNIAttachment, len(c.Valid))
	for i, a := range c.Valid {
		req.Valid[i] = api.CNIAttachment{ContainerID: a.ContainerID, IfName: a.IfName}
	}
	if err := (Journal{Dir: c.PendingDir}).Keep(c.Network, req.Valid); err != nil {
		return fail(types.ErrIOFailure, err, "clean the journal in %s", c.PendingDir)
	}
	if err := ask(c, req); err != nil {
		return daemonError("GC", err, c)
	}
	return nil
}

// Status says whether an ADD would succeed: code 50 when the daemon cannot take one, and a restart of it
// is waited for, since a Kubernetes node whose network is not ready is drained. With failurePolicy open
// the daemon need not be there, as long as the journal has room.
func Status(args *skel.CmdArgs) error {
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		return e
	}
	err := askStatus(c, request("STATUS", args, c))
	if c.Open && away(err) {
		if full := (Journal{Dir: c.PendingDir}).Room(); full != nil {
			return fail(codeUnavailable, fmt.Errorf("%w; %w", err, full), "%s, and its journal is full or not writable", awaySentence(err, c.Timeout))
		}
		return nil
	}
	if err != nil {
		return daemonError("STATUS", err, c)
	}
	return nil
}

// attachment is what ADD and CHECK need: a right configuration, a container's namespace, and the
// whole request.
func attachment(command string, args *skel.CmdArgs) (*Config, api.CNIRequest, *types.Error) {
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		return nil, api.CNIRequest{}, e
	}
	if c.PrevResult == nil {
		return nil, api.CNIRequest{}, fail(types.ErrInvalidNetworkConfig, nil, "network %q: %v", c.Network, errNoPrevResult)
	}
	if e := checkNetNS(args.Netns); e != nil {
		return nil, api.CNIRequest{}, e
	}
	req := request(command, args, c)
	if _, err := ParseArgs(args.Args); err != nil {
		return nil, req, fail(types.ErrInvalidEnvironmentVariables, nil, "%v", err)
	}
	if err := describe(&req, args, c); err != nil {
		return nil, req, fail(types.ErrInvalidNetworkConfig, nil, "network %q: %v", c.Network, err)
	}
	return c, req, nil
}

// request carries what needs no result of an earlier plugin.
func request(command string, args *skel.CmdArgs, c *Config) api.CNIRequest {
	cniArgs, _ := ParseArgs(args.Args) // attachment refuses what does not parse; DEL goes on without
	return api.CNIRequest{
		Command: command, ContainerID: args.ContainerID, NetNS: args.Netns, IfName: args.IfName,
		Args: cniArgs, Network: c.Network, RuntimeConfig: c.RuntimeConfig, Labels: c.Labels, Resolvers: c.Resolvers,
	}
}

// describe adds what prevResult says; a DEL may come without.
func describe(req *api.CNIRequest, args *skel.CmdArgs, c *Config) error {
	if c.PrevResult == nil {
		return nil
	}
	raw, err := resultIn(c.PrevResult, c.Version)
	if err != nil {
		return err
	}
	ifs, resolvers, err := interfaces(raw, c.Version, args.Netns, args.IfName)
	if err != nil {
		return err
	}
	req.Interfaces = ifs
	for _, r := range resolvers {
		if !slices.Contains(req.Resolvers, r) {
			req.Resolvers = append(req.Resolvers, r)
		}
	}
	return nil
}

// askStatus asks again until a daemon answers, as long as one call may take.
func askStatus(c *Config, req api.CNIRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), min(c.Timeout, maxStatusWait))
	defer cancel()
	var nobody error
	for {
		err := call(ctx, c, req)
		var answer *api.Error
		if err == nil || errors.As(err, &answer) || c.Open {
			return err
		}
		if nobody == nil || !errors.Is(err, context.DeadlineExceeded) {
			nobody = err
		}
		select {
		case <-ctx.Done():
			return nobody
		case <-time.After(againEvery):
		}
	}
}

func ask(c *Config, req api.CNIRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	return call(ctx, c, req)
}

func call(ctx context.Context, c *Config, req api.CNIRequest) error {
	client := api.NewClient(c.Socket)
	defer client.Close()
	return client.CNI(ctx, req)
}
