package release

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
)

// A daemon reads no ConfigMaps or Secrets, so it cannot tell a new call in them from one that was always there and is
// never made. Assuming the latter would let a breaking release pass, so the user decides.

// unusedChoice is the answer that turns a declared call into a hint.
const unusedChoice = "unused"

func declaredQuestion(d api.Dependency) string {
	id := "declared:" + d.Client + ":" + d.Server
	if d.Port == 0 {
		return id
	}
	return fmt.Sprintf("%s:%s/%d", id, d.Protocol, d.Port)
}

// undated returns the findings of which it is not known whether the running workloads declare them too.
func (c *checker) undated(findings []declared.Finding) map[declared.Reference]bool {
	if len(c.release.settings) == 0 || len(c.world.settings) > 0 {
		return nil
	}
	out := map[declared.Reference]bool{}
	for _, f := range findings {
		out[f.Reference] = len(c.before.workloads[f.Client]) > 0 && len(f.Calls(c.before.view)) > 0
	}
	for _, plain := range declared.References(c.release.pods, c.after.view, nil) {
		delete(out, plain)
	}
	return out
}
