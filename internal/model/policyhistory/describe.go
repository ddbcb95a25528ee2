package policyhistory

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// DescribeChange returns the first edits and the author of a change.
func DescribeChange(c api.RecordedChange) string {
	var edits []string
	for _, e := range c.Edits {
		edits = append(edits, describeEdit(e))
	}
	text := cmp.Or(count.List(edits, maxNamed), c.Cause)
	if c.Who != "" {
		text += ", by " + c.Who
	}
	if c.Message != "" {
		text += " (" + c.Message + ")"
	}
	return text
}

func describeEdit(e api.RecordedEdit) string {
	name := strings.Trim(e.Namespace+"/"+e.Name, "/")
	if r, ok := (ModeChange{Service: name}).response(); ok {
		name = r.Service.String() + " in response to alert " + r.Alert
	}
	switch {
	case e.What == "expired":
		return fmt.Sprintf("a rule of %s %s expired", e.Kind, name)
	case e.Shadow:
		return fmt.Sprintf("%s %s (shadow) %s", e.Kind, name, e.What)
	case e.What != "":
		return fmt.Sprintf("%s %s %s", e.Kind, name, e.What)
	case e.Kind == api.EditSwitch:
		return "emergency switch " + e.After
	case e.Kind == api.EditQuarantine && e.After == "":
		return "quarantine of " + name + " ended"
	case e.Kind == api.EditQuarantine:
		return name + " quarantined"
	}
	return fmt.Sprintf("%s of %s %s → %s", e.Kind, cmp.Or(name, "all services"), cmp.Or(e.Before, api.ModeDefault), cmp.Or(e.After, api.ModeDefault))
}
