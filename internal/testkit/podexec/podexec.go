// Package podexec plays the kubelet for "kubectl exec", which the kubectl plugin uses to reach a daemon.
package podexec

import (
	"io"
	"net/http"
	"os/exec"
	"time"

	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
)

// Serve answers a request for the subresource exec of a pod. It runs the requested arguments with program in place of
// the first. Like an older kubelet, it only speaks SPDY.
func Serve(w http.ResponseWriter, r *http.Request, program string, env []string) {
	if r.Method != http.MethodPost {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	if _, err := httpstream.Handshake(r, w, []string{"v4.channel.k8s.io"}); err != nil {
		return
	}

	opened, streams := make(chan func(), 4), map[string]httpstream.Stream{} // error, stdin, stdout and stderr
	conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(s httpstream.Stream, replied <-chan struct{}) error {
		opened <- func() { <-replied; streams[s.Headers().Get("streamType")] = s }
		return nil
	})
	if conn == nil {
		return
	}
	defer conn.Close()
	for range cap(opened) {
		select {
		case register := <-opened:
			register()
		case <-conn.CloseChan():
			return
		}
	}

	cmd := exec.Command(program, r.URL.Query()["command"][1:]...)
	cmd.Env = env
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = streams["stdin"], streams["stdout"], streams["stderr"], time.Second
	if err := cmd.Run(); err != nil {
		_, _ = io.WriteString(streams["stderr"], err.Error()) // the client may be gone
	}
}
