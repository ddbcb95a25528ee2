//go:build unix

package downtime

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestQuarantinesCover(t *testing.T) {
	list := Quarantines{
		{Namespace: "shop", Name: "web", IsService: true, Containers: []string{"c1", "storefront"}},
		{Namespace: "shop", Name: "db-0"},
		{Namespace: "shop", Name: "ended", Until: time.Now().Add(-time.Second)},
		{Containers: []string{"c2"}},
	}
	for want, names := range map[bool][]string{
		true:  {"shop/web", "web", "web-2", "shop/web-5d9c7b8f64-x2k9p", "shop/web-x2k9p", "shop/storefront", "shop/db-0"},
		false: {"", "blog/web-2", "shop/web-admin", "shop/web-db-1", "shop/website", "shop/db-0-1", "shop/db-1", "shop/ended"},
	} {
		for _, name := range names {
			req := api.CNIRequest{ContainerID: "other", Args: map[string]string{"K8S_POD_NAME": name}}
			if namespace, short, found := strings.Cut(name, "/"); found {
				req.Args = map[string]string{"K8S_POD_NAMESPACE": namespace, "K8S_POD_NAME": short}
			}
			if list.Cover(req) != want {
				t.Errorf("%q: got %t", name, !want)
			}
		}
	}
	if !list.Has("c1") || !list.Has("c2") {
		t.Error("a listed ID is not covered")
	}
}

func TestQuarantinesCoverByLabels(t *testing.T) {
	service := func(name string) Quarantine {
		return Quarantine{Namespace: "default", HostNamespace: "default", Name: name, IsService: true, Containers: []string{"shop-web-1"}}
	}
	web, byOrder, kept, ofNomad := service("shop-web"), service("front"), service("billing"), service("store-db")
	web.Project, byOrder.LabelOrder, kept.FromImage, ofNomad.Namespace = "shop", []string{"tier"}, true, "prod"
	twin := service("a-b-c")
	twin.Project = "a"

	compose := func(project, service string) string {
		return fmt.Sprintf(`"com.docker.compose.project":%q,"com.docker.compose.service":%q`, project, service)
	}
	docker := func(name, labels, inherited string) api.CNIRequest {
		const format = `{"docker":{"Name":"/%s","Config":{"Image":"tool:1","Labels":{%s}},"HostConfig":{"AutoRemove":true},"Inherited":[%s]}}`
		return api.CNIRequest{ContainerID: "new", RuntimeConfig: fmt.Appendf(nil, format, name, labels, inherited)}
	}
	const built = `"com.docker.compose.project","com.docker.compose.service"`
	nomad := api.CNIRequest{Args: map[string]string{"NOMAD_NAMESPACE": "prod", "NOMAD_JOB_ID": "store", "NOMAD_GROUP_NAME": "db", "NOMAD_ALLOC_ID": "1"}}

	for _, tt := range []struct {
		name string
		q    Quarantine
		req  api.CNIRequest
		want bool
	}{
		{"compose run", web, docker("shop-web-run-0a1b2c3d4e5f", compose("shop", "web"), ""), true},
		{"container_name", web, docker("storefront", compose("shop", "web"), ""), true},
		{"another service with a similar name", web, docker("shop-web-2", compose("shop-web", "2"), ""), false},
		{"another service with a listed name", web, docker("shop-web-1", compose("blog", "web"), ""), false},
		{"a job with the image of the service", web, docker("job", compose("shop", "web"), built), false},
		{"a container of no project with its name", web, docker("shop-web", "", ""), false},
		{"the service of that container", service("standalone-shop-web"), docker("shop-web", "", ""), true},
		{"a container that chooses the service", web, docker("x", `"bulkhead.dev/service-name":"shop-web"`, ""), true},
		{"labelOrder", byOrder, docker("x", `"tier":"front"`, ""), true},
		{"no name", service("unnamed-tool"), docker("zen_hopper", "", ""), true},
		{"a name that was kept", kept, docker("x", `"app":"billing"`, `"app"`), true},
		{"a name that was not kept", service("billing"), docker("x", `"app":"billing"`, `"app"`), false},
		{"a covered container with its earlier image", service("billing"), docker("shop-web-1", `"app":"billing"`, `"app"`), true},
		{"the project that has the name", twin, docker("x", compose("a", "b-c"), ""), true},
		{"the project that has a qualified name", twin, docker("x", compose("a-b", "c"), ""), false},
		{"a qualified name", service("a-b.c"), docker("x", compose("a-b", "c"), ""), true},
		{"an allocation", ofNomad, nomad, true},
		{"a namesake in another namespace", ofNomad, docker("store-db", "", ""), false},
	} {
		if got := (Quarantines{tt.q}).Cover(tt.req); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestQuarantinesOutlastABoot(t *testing.T) {
	stateDir := t.TempDir()
	for _, list := range []Quarantines{{{Namespace: "shop", Name: "web"}}, nil} {
		must(t, newFiles(t).PutQuarantines(stateDir, list))
		next := newFiles(t)
		must(t, next.RestoreQuarantines(stateDir))
		if got := next.Quarantines(); len(got) != len(list) {
			t.Errorf("got %v, want %v", got, list)
		}
	}
}
