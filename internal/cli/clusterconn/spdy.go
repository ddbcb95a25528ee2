package clusterconn

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/transport/spdy"
)

// maxRefusal limits the body of a refusal, in bytes.
const maxRefusal = 64 << 10

// newSPDYExecutor is like [remotecommand.NewSPDYExecutor], but returns the server's refusal as an API error. The
// library reduces it to a text.
func newSPDYExecutor(config *rest.Config, target *url.URL) (remotecommand.Executor, error) {
	transport, upgrader, err := spdy.RoundTripperFor(config)
	if err != nil {
		return nil, err
	}
	return remotecommand.NewSPDYExecutorForTransports(transport, keepRefusals(upgrader.NewConnection), http.MethodPost, target)
}

// refusalKeeper is a [spdy.Upgrader]. The type of its connections is a parameter, because their package is deprecated.
type refusalKeeper[C any] func(*http.Response) (C, error)

func keepRefusals[C any](upgrade func(*http.Response) (C, error)) refusalKeeper[C] { return upgrade }

// NewConnection implements [spdy.Upgrader].
func (upgrade refusalKeeper[C]) NewConnection(resp *http.Response) (conn C, err error) {
	if resp.StatusCode != http.StatusUnauthorized && resp.StatusCode != http.StatusForbidden {
		return upgrade(resp)
	}
	status := metav1.Status{Message: resp.Status}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxRefusal)).Decode(&status) // a proxy may send another body
	status.Code = int32(resp.StatusCode)
	return conn, &apierrors.StatusError{ErrStatus: status}
}
