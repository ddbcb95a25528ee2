package cni

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// attachment validates the configuration and namespace of an ADD or CHECK, and builds its request.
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
	if err := addPrevResult(&req, args, c); err != nil {
		return nil, req, fail(types.ErrInvalidNetworkConfig, nil, "network %q: %v", c.Network, err)
	}
	return c, req, nil
}

// request builds the part of a request that does not depend on prevResult.
func request(command string, args *skel.CmdArgs, c *Config) api.CNIRequest {
	cniArgs, _ := ParseArgs(args.Args) // attachment rejects invalid arguments; DEL continues without them
	return api.CNIRequest{
		Command:       command,
		ContainerID:   args.ContainerID,
		NetNS:         args.Netns,
		IfName:        args.IfName,
		Args:          cniArgs,
		Network:       c.Network,
		RuntimeConfig: c.RuntimeConfig,
		Labels:        c.Labels,
		Resolvers:     c.Resolvers,
	}
}

// addPrevResult adds the interfaces and resolvers of prevResult, which a DEL may lack.
func addPrevResult(req *api.CNIRequest, args *skel.CmdArgs, c *Config) error {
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

// callStatus retries until the daemon responds or the timeout of one call expires.
func callStatus(c *Config, req api.CNIRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), min(c.Timeout, maxStatusWait))
	defer cancel()
	var lastErr error
	for {
		err := call(ctx, c, req)
		if responded(err) || c.Open {
			return err
		}
		if lastErr == nil || !errors.Is(err, context.DeadlineExceeded) { // an earlier error explains more than the final timeout
			lastErr = err
		}
		select {
		case <-ctx.Done():
			return lastErr
		case <-time.After(retryInterval):
		}
	}
}

func callWithTimeout(c *Config, req api.CNIRequest) error {
	c, _ = c.effective()
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	return call(ctx, c, req)
}

func call(ctx context.Context, c *Config, req api.CNIRequest) error {
	client := api.NewClient(c.Socket)
	defer client.Close()
	return client.CNI(ctx, req)
}

// responded reports whether a call got a response from the daemon, even if that is an error.
func responded(err error) bool {
	var apiErr *api.Error
	return err == nil || errors.As(err, &apiErr)
}
