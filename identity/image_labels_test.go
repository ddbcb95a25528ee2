package identity

import (
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

func containerWith(name string, own, inherited Labels) Workload {
	return Workload{ID: name, Namespace: "default", Name: name, Labels: naming.WithInherited(own, inherited), Local: true, Source: SourceCNI}
}

func TestNoSelectorHasLabelOfImage(t *testing.T) {
	ix := NewIndex("node")
	web := Service{"default", "web"}
	check := func(when string) {
		t.Helper()
		if got, want := selectorText(t, ix.View().NativeSelectorOf(web, nil)), ServiceLabel+"=web"; got != want {
			t.Errorf("%s: got %s, want %s", when, got, want)
		}
	}

	ix.Upsert(containerWith("web-1", nil, Labels{"app": "web"}))
	check("while it runs")
	ix.Withdraw("web-1", SourceCNI)
	check("after its end")
	ix.Upsert(containerWith("web-2", nil, Labels{"app": "web", "tier": "front"}))
	ix.View()
	ix.Withdraw("web-2", SourceCNI)
	check("after an image with more labels")
}

func TestRunsInProject(t *testing.T) {
	const app = "q4w8k0s4c8o0g4w8k0s4c8o0"
	for _, tt := range []struct {
		name          string
		first, second string // PROJECT/SERVICE
		ended         int
		want          string
	}{
		{"a time", app + "/" + app + "-113305151659", app + "/" + app + "-135032185332", 1, app + "-" + app},
		{"a date and a time", "shop/web-20260102T030405", "shop/web-20260103T111213", 1, "shop-web"},
		{"a number", "shop/web-17", "shop/web-18", 1, "shop-web"},
		{"both run", "shop/shard-1", "shop/shard-2", 0, ""},
		{"the project is down", "shop/shard-1", "shop/shard-2", 2, ""},
		{"two projects", "pr-17/web-1", "pr-18/web-1", 1, ""},
		{"two applications", "shop/a1b2c3x-1", "shop/x9y8z7a-2", 1, ""},
	} {
		ix := NewIndex("node")
		var services []Service
		for i, id := range []string{tt.first, tt.second} {
			project, service, _ := strings.Cut(id, "/")
			ix.Upsert(containerWith(id, Labels{"com.docker.compose.project": project, "com.docker.compose.service": service}, nil))
			services = append(services, ix.View().Workload(id).Service)
			if i < tt.ended {
				ix.Withdraw(id, SourceCNI)
			}
		}
		for _, s := range services {
			if job, certain := ix.View().RunOf(s); job != tt.want || certain {
				t.Errorf("%s: %s is a run of %q (certain: %t), want %q", tt.name, s, job, certain, tt.want)
			}
		}
	}
}
