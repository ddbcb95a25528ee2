package docker

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// checkCutOff reports the running containers that were left in the network namespace of a container that has ended or
// restarted since. Such a namespace has no interfaces.
func checkCutOff(all []container) (out []Finding) {
	host := hostOf(all)
	for _, c := range all {
		ref, shares := strings.CutPrefix(c.HostConfig.NetworkMode, "container:")
		if !shares || !c.State.Running {
			continue
		}
		i := slices.IndexFunc(all, func(o container) bool { return o.is(strings.TrimPrefix(ref, "/")) })
		if i < 0 {
			const problem = "has no network, because the container whose network it shared was removed"
			out = append(out, recreateFindings(Risk, problem, []container{c}, all)...)
			continue
		}

		owner := all[i]
		rejoin := restart.Command(restart.Container{Engine: restart.Docker, Name: c.name(), Sharers: host.Sharers(c.member())})
		problem := fmt.Sprintf("%s: has no network, because it shared that of %s, which has ", c.name(), owner.name())
		switch {
		case !owner.State.Running:
			out = append(out, Finding{Risk, problem + "stopped", "docker start " + quote.Shell(owner.name()) + " && " + rejoin})
		case inOtherNetworks(c.State.Pid, owner.State.Pid):
			out = append(out, Finding{Risk, problem + "restarted since", rejoin})
		}
	}
	return out
}

// inOtherNetworks reports whether two processes are known to have different network namespaces.
func inOtherNetworks(a, b int) bool {
	first, firstErr := os.Stat(fmt.Sprintf("/proc/%d/ns/net", a))
	second, secondErr := os.Stat(fmt.Sprintf("/proc/%d/ns/net", b))
	return firstErr == nil && secondErr == nil && !os.SameFile(first, second)
}
