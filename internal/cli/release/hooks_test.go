package release_test

import (
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

func TestEarlyHookNeedsItsRulesFirst(t *testing.T) {
	open := closed("open", "ingress: [{}], egress: [{}]")
	for _, c := range []struct {
		annotation, active, released string
		want                         int
	}{
		{"helm.sh/hook: 'post-install, pre-upgrade'", wall, "", 1},
		{"argocd.argoproj.io/hook: PreSync", wall, open, 1},
		{"argocd.argoproj.io/hook: PreSync", open, "", 0},
		{"helm.sh/hook: post-install", wall, "", 0},
	} {
		job := object("batch/v1", "Job", "migrate, annotations: {"+c.annotation+"}",
			"spec: {template: {spec: {containers: [{env: [{name: URL, value: 'postgres://db:5432'}]}]}}}")
		if got := check(t, db+job+c.released, c.active, release.Options{}).Hooks; len(got) != c.want {
			t.Errorf("%+v: got %v, want %d", c, got, c.want)
		}
	}
}
