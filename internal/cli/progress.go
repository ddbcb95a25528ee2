package cli

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// longRequests describes the requests whose time grows with the cluster.
var longRequests = map[string]string{
	"GET " + api.PathGenerate:  "generating policies",
	"POST " + api.PathExposure: "measuring exposure",
	"POST " + api.PathProposal: "generating policies",
	"POST " + api.PathPreview:  "evaluating the change against recorded calls",
	"POST " + api.PathPolicies: "applying the change",
	"GET " + api.PathGraph:     "reading the service graph",
	"GET " + api.PathEdges:     "exporting calls",
	"POST " + api.PathEdges:    "importing calls",
}

// ShowProgress makes a slow command report on stderr that it is still running, if that is a terminal. It must be called
// before the streams are used. [Env.Exit] ends it.
func (env *Env) ShowProgress() {
	if !takesEscapes(env.Err) {
		return
	}
	env.progress = terminal.StartProgress(env.Err)
	env.Out, env.Err = env.progress.Writer(env.Out), env.progress.Writer(env.Err)
	if IsTerminal(env.In) {
		env.In = env.progress.Reader(env.In)
	}
}

// Doing names the activity that the progress shows, until the caller calls done.
func (env *Env) Doing(activity string) (done func()) { return env.progress.Begin(activity) }

// doingRequest is [Env.Doing] for a request to the daemon.
func (env *Env) doingRequest(method, path string) (done func()) {
	return env.Doing(cmp.Or(longRequests[method+" "+path], "waiting for the daemon"))
}

// RunUntilStopped declares that the command runs until a signal ends it, which is then no failure.
func (env *Env) RunUntilStopped() {
	env.untilStopped = true
	env.progress.Stop()
}
