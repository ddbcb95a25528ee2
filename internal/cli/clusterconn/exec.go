package clusterconn

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"strings"

	"k8s.io/client-go/tools/remotecommand"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/probe"
)

// Exec runs a command in a container and returns the beginning of its output, even if it fails.
func (c *Client) Exec(ctx context.Context, namespace, pod, container string, command ...string) ([]byte, error) {
	query := url.Values{"container": {container}, "command": command, "stdout": {"true"}, "stderr": {"true"}}
	executor, err := c.executor(namespace, pod, query)
	if err != nil {
		return nil, configError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
	defer cancel()
	stdout := firstBytes{limit: maxStdout}
	stderr := firstBytes{limit: maxStderr}
	err = executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdout: &stdout, Stderr: &stderr})
	if err != nil && stderr.String() != "" {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return bytes.TrimSpace([]byte(stdout.String())), err
}

// Installation returns the image of the daemons and some of the nodes on which they run, ready ones first.
func (c *Client) Installation(ctx context.Context) (image probe.Image, nodes []string, err error) {
	pods, err := c.daemonPods(ctx, "", fewPods)
	if err != nil {
		return image, nil, err
	}
	image = probe.Image{Namespace: pods[0].Namespace, PullSecrets: pods[0].Spec.ImagePullSecrets}
	for _, container := range pods[0].Spec.Containers {
		if container.Name == daemonContainer {
			image.Name = container.Image
		}
	}
	for _, pod := range pods {
		nodes = append(nodes, pod.Spec.NodeName)
	}
	return image, nodes, nil
}

// DaemonOn reports whether a daemon runs on a node, and whether its pod is ready.
func (c *Client) DaemonOn(ctx context.Context, node string) (runs, ready bool, err error) {
	pods, err := c.daemonPods(ctx, node, fewPods)
	if err != nil || pods[0].Spec.NodeName != node {
		return false, false, err
	}
	return true, isReady(&pods[0]), nil
}
