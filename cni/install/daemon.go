package install

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// daemonWait limits each request to the daemon.
const daemonWait = 5 * time.Second

// daemonAnswers verifies that containers can start once the plugin is in the chain.
func (o Options) daemonAnswers(ctx context.Context, h host) error {
	if o.DryRun {
		return nil
	}
	err := o.askDaemon(ctx, h)
	if o.FailurePolicy == "open" && !isRefusal(err) {
		return nil
	}
	return err
}

// isRefusal reports whether the daemon cannot run on this kernel, or is running but does not accept containers.
func isRefusal(err error) bool {
	if dial, ok := errors.AsType[*api.DialError](err); ok {
		return dial.Unsupported() != ""
	}
	var response *api.Error
	return errors.As(err, &response) && response.Code != api.Stopping
}

func (o Options) askDaemon(ctx context.Context, h host) error {
	socket, err := h.at(o.Socket)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, daemonWait)
	defer cancel()
	client := api.NewClient(socket)
	defer client.Close()
	if err := client.CNI(ctx, api.CNIRequest{Command: "STATUS"}); err != nil {
		return &noDaemonError{err}
	}
	return nil
}

// noDaemonError reports that the daemon is unreachable or does not accept containers.
type noDaemonError struct{ error }

func (e *noDaemonError) Error() string {
	return fmt.Sprintf("bulkheadd does not accept containers yet, so none would start with the CNI plugin in the chain: "+
		"%v; nothing was changed", e.error)
}

func (e *noDaemonError) Unwrap() error { return e.error }
