package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// Versions are the supported versions of the CNI specification.
var Versions = version.PluginSupports("0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0")

// Funcs returns the plugin's commands for skel.
func Funcs() skel.CNIFuncs {
	return skel.CNIFuncs{Add: Add, Check: Check, Del: Del, GC: GC, Status: Status}
}

// Add returns when the container's rules are active, and prints prevResult unchanged. If it fails, the host ends of the
// container's interfaces are down; see [linksDown].
//
// Errors: code 7 for an invalid configuration or a missing prevResult, 8 for an invalid namespace, 11 if the daemon is
// unavailable (with failurePolicy open the attachment is journalled instead), 100 if the daemon refuses, and 999 if it
// fails.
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
		if downErr := linksDown(args.Netns, req.Interfaces); downErr != nil {
			fmt.Fprintf(os.Stderr, "bulkhead-cni: ADD %s/%s failed: %v\n", args.ContainerID, args.IfName, downErr)
		}
		if e, ok := errors.AsType[*types.Error](err); ok {
			return e
		}
		return addError(err, c, req.Args["K8S_POD_NAME"] != "")
	}
	_, err = os.Stdout.Write(append(result, '\n'))
	return err
}

// add requests an attachment, and leaves the result for the daemon's status.
func add(c *Config, req api.CNIRequest) error {
	var err error
	effective, why := c.effective()
	if !effective.Open {
		if err = addOrWait(c, req); isUnavailable(err) {
			effective, why = c.effective() // the switch may have been turned on meanwhile
		}
	}
	if effective.Open {
		err = addOrJournal(effective, req, why)
	}
	if err != nil || why != bySwitch { // the returning daemon also reports the refusals that the switch has ended
		downtime.Files(c.Socket).NoteStart(containerName(req), err)
	}
	return err
}

// addOrJournal journals the attachment if the daemon is unavailable, unless the container is in quarantine.
func addOrJournal(c *Config, req api.CNIRequest, why exemption) error {
	ctx, cancel := whileResponsive(c, frozenAfter)
	defer cancel()
	err := call(ctx, c, req)
	if !isUnavailable(err) {
		return err
	}
	if refusal := quarantineError(c, req, err); refusal != nil {
		return refusal
	}
	return startWithoutRules(ctx, c, Pending{Request: req, Switch: why == bySwitch, Grace: why == byGrace}, err)
}

// addOrWait retries for a limited time while the daemon is unavailable and the emergency switch is off.
func addOrWait(c *Config, req api.CNIRequest) error {
	wait := restartWait
	if req.Args["K8S_POD_NAME"] != "" {
		wait = kubeletWait
		if c.Timeout == defaultTimeout {
			c.Timeout = wait // a starting daemon accepts the call, but delays its response until it is ready
		}
	}
	deadline := time.Now().Add(wait)
	for {
		err := callWithTimeout(c, req)
		if responded(err) || errors.Is(err, context.DeadlineExceeded) || time.Now().After(deadline) || downtime.Files(c.Socket).SwitchIsOn() {
			return err
		}
		time.Sleep(retryInterval)
	}
}

// Limits on how long ADD waits for a restarting daemon.
const (
	// restartWait applies outside Kubernetes. It is short, because a systemd service restarts within a second and a user
	// may be waiting.
	restartWait = 2 * time.Second
	// kubeletWait applies to pods. It is longer, because a DaemonSet's pod takes longer to restart, and an error would
	// make the kubelet wait ten seconds before it retries.
	kubeletWait = 20 * time.Second
)

// startWithoutRules journals an attachment and then calls the daemon once more. The second call covers a daemon that
// started in the meantime and read the journal too early. A daemon opens its socket before it reads the journal, so it
// sees either the entry or the second call.
func startWithoutRules(ctx context.Context, c *Config, entry Pending, cause error) error {
	req := entry.Request
	entry.Time, entry.Cause = time.Now().UTC(), cause.Error()
	j := Journal{Dir: c.PendingDir}
	err := j.Add(entry)
	if err == nil {
		err = j.Announce(c.Socket)
		if err != nil {
			err = errors.Join(err, j.Remove(req.ContainerID, req.IfName))
		}
	}
	if err != nil {
		return fail(types.ErrTryAgainLater, fmt.Errorf("%w; %w", cause, err),
			"%s, and failurePolicy open could not journal the container; try again later", unavailableSentence(cause, c.Timeout))
	}
	err = call(ctx, c, req)
	graceEnded := entry.Grace && !downtime.Files(c.Socket).InGrace(c.GraceDir) // during the calls to a slow daemon
	if isUnavailable(err) && !graceEnded {
		fmt.Fprintf(os.Stderr, "bulkhead-cni: %s/%s runs without rules until bulkheadd adopts it: %v\n",
			req.ContainerID, req.IfName, cause)
		return nil
	}
	return errors.Join(err, j.Remove(req.ContainerID, req.IfName))
}

// Check has the daemon compare the rules in the kernel with the desired ones. It returns code 101 if they differ or the
// container is unknown. If the daemon is unavailable or cannot tell, Check succeeds: rules outlive the daemon, and after
// any error Nomad destroys the network of a running allocation.
func Check(args *skel.CmdArgs) error {
	c, req, e := attachment("CHECK", args)
	if e != nil {
		return e
	}
	err := callOptional(c, req)
	switch {
	case api.HasCode(err, api.Conflict) || api.HasCode(err, api.NotFound):
		return daemonError("CHECK", err, c)
	case err != nil:
		fmt.Fprintf(os.Stderr, "bulkhead-cni: the rules of %s/%s were not checked: %v\n", args.ContainerID, args.IfName, err)
	}
	return nil
}

// Del notifies the daemon that an attachment is gone. It never fails, because the runtime would then skip the earlier
// plugins and leak the address. If the daemon misses the call, its sweep finds the deleted namespace.
func Del(args *skel.CmdArgs) error {
	report := func(err error) {
		if err != nil {
			fmt.Fprintf(os.Stderr, "bulkhead-cni: DEL %s/%s: %v\n", args.ContainerID, args.IfName, err)
		}
	}
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		report(e)
	}
	if c == nil {
		return nil
	}
	if id, err := namespaceAt(args.Netns); err == nil && isHost(id) {
		// A runtime may tear down a pod in the host's namespace. Do not send that path to the daemon, and disable
		// skel's namespace check, which would fail the call.
		args.Netns = ""
		args.NetnsOverride = "1"
	}
	req := request("DEL", args, c)
	report(addPrevResult(&req, args, c))
	report(Journal{Dir: c.PendingDir}.Remove(args.ContainerID, args.IfName))
	report(callOptional(c, req))
	return nil
}

// GC removes the attachments that are not in the runtime's list. A call without the list is an error.
func GC(args *skel.CmdArgs) error {
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		return e
	}
	if !c.ValidSet {
		return fail(types.ErrInvalidNetworkConfig, nil,
			"network %q: no cni.dev/valid-attachments; nothing was cleaned, "+
				"because only an explicit empty list means that no attachment is valid", c.Network)
	}
	req := request("GC", args, c)
	req.Valid = make([]api.CNIAttachment, len(c.Valid))
	for i, a := range c.Valid {
		req.Valid[i] = api.CNIAttachment{ContainerID: a.ContainerID, IfName: a.IfName}
	}
	if err := (Journal{Dir: c.PendingDir}).Keep(c.Network, req.Valid); err != nil {
		return fail(types.ErrIOFailure, err, "clean the journal in %s", c.PendingDir)
	}
	if err := callWithTimeout(c, req); err != nil {
		return daemonError("GC", err, c)
	}
	return nil
}

// Status returns code 50 if an ADD would fail. It waits for a restarting daemon, because a Kubernetes node whose
// network is not ready is drained. With failurePolicy open it succeeds without the daemon, unless the journal is full.
func Status(args *skel.CmdArgs) error {
	c, e := ParseConfig(args.StdinData)
	if e != nil {
		return e
	}
	c, _ = c.effective()
	err := callStatus(c, request("STATUS", args, c))
	if c.Open && isUnavailable(err) {
		if journalErr := (Journal{Dir: c.PendingDir}).Room(); journalErr != nil {
			return fail(codeUnavailable, fmt.Errorf("%w; %w", err, journalErr),
				"%s, and its journal is full or not writable", unavailableSentence(err, c.Timeout))
		}
		return nil
	}
	if err != nil {
		return daemonError("STATUS", err, c)
	}
	return nil
}
