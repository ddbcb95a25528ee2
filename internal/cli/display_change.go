package cli

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// ShowChange returns a change whose services and workloads have the names that the platform uses.
func (env *Env) ShowChange(c api.RecordedChange) api.RecordedChange {
	c.Edits = slices.Clone(c.Edits)
	for i := range c.Edits {
		switch e := &c.Edits[i]; {
		case e.Kind == api.EditMode && e.Name != "":
			e.Namespace, e.Name = "", env.ShowService(e.Namespace+"/"+e.Name)
		case e.Kind == api.EditQuarantine:
			e.Namespace, e.Name = "", env.ShowEnd(e.Namespace+"/"+e.Name)
		}
	}
	return c
}
