package cli

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// How often the progress of a request is shown. A terminal has one line that is redrawn; a log gets a line each time.
const (
	progressOnTerminal = time.Second
	progressInLog      = 10 * time.Second
)

// longRequests describes the requests whose time grows with the cluster. Only these are reported in a log.
var longRequests = map[string]string{
	"GET " + api.PathGenerate:  "generating policies",
	"POST " + api.PathExposure: "measuring exposure",
	"POST " + api.PathProposal: "generating policies",
	"POST " + api.PathPreview:  "evaluating the change against recorded connections",
	"POST " + api.PathPolicies: "applying the change",
	"GET " + api.PathGraph:     "reading the service graph",
	"GET " + api.PathEdges:     "exporting edges",
	"POST " + api.PathEdges:    "importing edges",
}

// showProgress reports on stderr that a request is still running, until the caller calls done.
func (env *Env) showProgress(method, path string) (done func()) {
	activity, isLong := longRequests[method+" "+path]
	terminal := IsTerminal(env.Err)
	if !isLong {
		activity = "waiting for the daemon"
	}
	wanted := isLong || terminal
	if !wanted {
		return func() {}
	}
	locked := env.progress.TryLock()
	if !locked { // the progress of a concurrent request is already being shown
		return func() {}
	}
	stop := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() { reportProgress(env.Err, activity, terminal, stop) })
	return func() {
		close(stop)
		running.Wait()
		env.progress.Unlock()
	}
}

func reportProgress(w io.Writer, activity string, terminal bool, stop <-chan struct{}) {
	const eraseLine = "\r\x1b[K"
	every := progressInLog
	format := "%s (%v)\n"
	if terminal {
		every = progressOnTerminal
		format = eraseLine + "%s (%v)"
	}
	begin := time.Now()
	tick := time.NewTicker(every)
	defer tick.Stop()
	shown := false
	for {
		select {
		case <-tick.C:
			fmt.Fprintf(w, format, activity, time.Since(begin).Round(time.Second))
			shown = true
		case <-stop:
			if terminal && shown {
				fmt.Fprint(w, eraseLine)
			}
			return
		}
	}
}
