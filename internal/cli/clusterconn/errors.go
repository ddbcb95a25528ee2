package clusterconn

import (
	"context"
	"errors"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func configError(err error) error {
	if clientcmd.IsEmptyConfig(err) {
		return api.Errorf(api.NotReady, "no Kubernetes cluster is configured; set KUBECONFIG, or use --kubeconfig or --context")
	}
	return api.Errorf(api.NotReady, "kubeconfig: %v; list the contexts with: kubectl config get-contexts", err)
}

// explain converts an error of client-go into one line with a cause and a remedy. The code api.Denied means that RBAC
// or admission refused the request.
func (c *Client) explain(ctx context.Context, err error) error {
	conn, _ := c.connect() // cannot fail: the request that caused err already used this connection
	var status *apierrors.StatusError
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !errors.As(err, &status):
		if urlErr, ok := errors.AsType[*url.Error](err); ok {
			err = urlErr.Err // its own text repeats the URL
		}
		return api.Errorf(api.NotReady, "cannot reach the Kubernetes API server at %s: %v; "+
			"check your network and the context: kubectl config current-context", conn.config.Host, err)
	case apierrors.IsUnauthorized(err):
		return api.Errorf(api.NotReady, "the Kubernetes API server at %s rejected your credentials; log in again", conn.config.Host)
	case apierrors.IsForbidden(err):
		return api.Errorf(api.Denied, "%v", status)
	case apierrors.IsNotFound(err):
		return api.Errorf(api.NotFound, "%v", status)
	case apierrors.IsConflict(err), apierrors.IsAlreadyExists(err):
		return api.Errorf(api.Conflict, "%v", status)
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return api.Errorf(api.BadRequest, "%v", status)
	}
	return api.Errorf(api.Internal, "the Kubernetes API server at %s: %v", conn.config.Host, status)
}

// switchAdvice ends the messages about a missing daemon.
const switchAdvice = "; to allow all traffic and let pods start, use the emergency switch: kubectl bulkhead mode --all learn"
