package policycmd

import (
	"context"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// checkedRelease is the part of a simulation that is about the workloads and routes in the files.
type checkedRelease struct {
	*release.Report
	Written []string `json:"written,omitempty"` // files
	Next    string   `json:"next,omitempty"`
	Stale   bool     `json:"stale,omitempty"` // applying the directory would remove active rules

	wrote bool            // the directory has the missing rules now
	gaps  []syncorder.Gap // against the files of --in-force
}

// simulateFiles previews the policies in the files, and checks the release that they deploy.
func (a *app) simulateFiles(ctx context.Context, o *simulateOptions) (simulation, error) {
	manifests, err := a.readRelease(ctx, o)
	if err != nil {
		return simulation{}, err
	}
	a.ReportSkipped(manifests.Inventory)
	a.WritesForKubernetes = manifests.InKubernetes()
	offline := len(o.inForce) > 0
	if !manifests.Deploys() {
		if offline {
			return simulation{}, cli.Usage(nil, "--in-force requires --flows, or files with workloads or routes")
		}
		if o.out != "" {
			a.Warn("this command ignores --out, because the files have no workloads or routes")
		}
		if len(manifests.PolicyFiles) == 0 {
			a.warnEmpty(o)
		}
		out, err := a.simulateLive(ctx, cli.ForRequest(manifests.PolicyFiles, manifests.Inventory), o.only)
		out.empty = len(manifests.PolicyFiles) == 0 && !o.only
		return out, err
	}
	out := newSimulation(api.Preview{}, simulate.Report{})
	out.releaseOnly = offline || len(manifests.PolicyFiles) == 0
	if !out.releaseOnly {
		if out, err = a.simulateLive(ctx, cli.ForRequest(manifests.PolicyFiles, manifests.Inventory), o.only); err != nil {
			return out, err
		}
	}
	out.Release, err = a.checkRelease(ctx, manifests, o)
	if out.Release != nil {
		out.Gaps = append(out.Gaps, out.Release.gaps...)
		out.empty = out.Release.Workloads+len(manifests.PolicyFiles) == 0 && !manifests.HasEntrances()
		// The daemon does not know the workloads of the release, so it warns of the selectors that are meant for them.
		for _, f := range out.Release.Resolves(out.findings) {
			out.Warnings = slices.DeleteFunc(out.Warnings, func(w string) bool { return w == f.Warning })
		}
	}
	return out, err
}

// warnEmpty reports input without policies and workloads. That is no error, because a chart may render such a file.
func (a *app) warnEmpty(o *simulateOptions) {
	effect := ", and no workload; nothing was checked"
	if o.only { // it asks for the effect of having no policies
		effect = ""
	}
	a.Warn("%s: %v%s", strings.Join(o.paths, ", "), cli.ErrNoPolicies, effect)
}

// readRelease parses the files of the release. It first reads those of --in-force too, so that it refuses large input quickly.
func (a *app) readRelease(ctx context.Context, o *simulateOptions) (*release.Manifests, error) {
	files, neighbours, err := a.ReadWithNeighbours(o.paths)
	if err == nil && len(o.inForce) == 0 {
		err = a.CheckRequestSize(files)
	} else if err == nil {
		err = a.CheckPolicyCount(files)
	}
	if err != nil {
		return nil, cli.BadInput(err)
	}
	// This omits the Compose files in directories, which may be the release.
	if o.inForceFiles, err = a.readNodeState(o.inForce); err != nil {
		return nil, err
	}
	return a.parseRelease(ctx, files, neighbours)
}

// readState parses the Kubernetes objects at some paths.
func (a *app) readState(ctx context.Context, paths []string) (*release.Manifests, error) {
	files, err := a.ReadFiles(paths)
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return a.parseRelease(ctx, files, nil)
}

func (a *app) parseRelease(ctx context.Context, files, neighbours []api.File) (*release.Manifests, error) {
	manifests, err := release.Read(ctx, release.Input{Files: files, Neighbours: neighbours, Namespace: a.Namespace()})
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return manifests, nil
}

// worldBefore returns the state before the release, from the files of --in-force or else from the daemon.
func (a *app) worldBefore(ctx context.Context, o *simulateOptions) (*release.World, error) {
	if len(o.inForce) == 0 {
		return release.FromDaemon(ctx, a.RawClient())
	}
	current, err := a.parseRelease(ctx, o.inForceFiles, nil)
	if err != nil {
		return nil, err
	}
	world, err := release.FromFiles(current)
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return world, nil
}

func (a *app) checkRelease(ctx context.Context, manifests *release.Manifests, o *simulateOptions) (*checkedRelease, error) {
	answers, err := release.ParseAnswers(a.QualifiedAnswers(o.answers))
	if err != nil {
		return nil, cli.BadInput(err)
	}
	world, err := a.worldBefore(ctx, o)
	if err != nil {
		return nil, err
	}
	find := func(name string) (directory.Match, error) { return a.FindServices(ctx, name) }
	report, err := release.Check(manifests, world, release.Options{Only: o.only, Dir: o.out, Answers: answers, FindService: find})
	if err != nil {
		return nil, cli.BadInput(err)
	}
	a.UseDirectory(report.Services)
	out := &checkedRelease{Report: report}
	if len(o.inForce) == 0 {
		if out.Stale, err = a.CheckFolder(ctx, o.out, !slices.Contains(o.paths, "-")); err != nil {
			return nil, err
		}
	} else if manifests.InKubernetes() {
		if out.gaps, err = manifests.Gaps(world, false); err != nil {
			return nil, cli.BadInput(err)
		}
	}
	if (report.Fixable() || report.HasEdits()) && o.out != "" {
		out.Written, err = report.Write(o.out)
		out.wrote = true
		if !out.Stale {
			out.Next = a.applyCommand(ctx, o.out, len(o.inForce) > 0)
		}
	}
	if err != nil {
		return out, err
	}
	return out, a.FinishFolder(o.out)
}

// applyCommand returns the command that applies a directory, or "" if none can be suggested. That is the
// case if a namespace is selected but a policy names none, because the command would apply it to the wrong one,
// and if a controller applies the directory.
func (a *app) applyCommand(ctx context.Context, dir string, onlyFiles bool) string {
	written, err := a.readState(ctx, []string{dir})
	lacksNamespace := func(d kube.Document) bool { return !strings.Contains(d.Name, "/") }
	switch {
	case err != nil:
		return ""
	case a.Namespace() != "" && slices.ContainsFunc(written.Inventory.Policies, lacksNamespace):
		return ""
	case onlyFiles && a.Kube != nil: // the cluster must not be contacted, and the check has only added rules
		return "kubectl apply -f " + quote.Shell(dir)
	}
	apply, _ := a.Application(ctx, dir)
	return apply
}
