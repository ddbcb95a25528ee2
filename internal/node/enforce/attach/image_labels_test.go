package attach

import (
	"maps"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env/envtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// upgradedHost names containers as a daemon does that has the stored services of an earlier release.
type upgradedHost struct {
	*Handler
	t   *testing.T
	env env.Env
}

// upgrade stores services, each with the labels of its containers.
func upgrade(t *testing.T, services map[string]identity.Labels) *upgradedHost {
	u := &upgradedHost{t: t, env: envtest.New(t, time.Now)}
	for name, labels := range services {
		u.env.Index.Remember([]identity.Remembered{{Namespace: "default", Name: name, Labels: labels, Unmerged: true}})
	}
	u.restart()
	return u
}

func (u *upgradedHost) restart() {
	u.Handler = &Handler{cfg: u.env.Config, log: u.env.Log, index: u.env.Index, health: u.env.Health}
	u.imageNames.store, u.imageNames.health = u.env.Store, u.env.Health
	u.RestoreImageNames()
}

func foundWith(name, repository string, image, given identity.Labels) runtimes.Found {
	merged := naming.WithInherited(image, nil)
	for key, value := range given {
		merged = withLabel(merged, key, value)
	}
	found := runtimes.Found{Name: name, Source: fromDocker, Repository: repository}
	found.Labels, found.IgnoredLabels = naming.Container{Name: name, Labels: merged, Inherited: naming.SharedKeys(merged, image)}.Vet()
	return found
}

// starts identifies a new container, and checks its service.
func (u *upgradedHost) starts(found runtimes.Found, want string) store.Workload {
	u.t.Helper()
	r := store.Workload{Namespace: "default", Name: found.Name}
	u.labelContainer(&r, found)
	return u.joins(r, want)
}

// runs is like starts for a container that the earlier release has identified.
func (u *upgradedHost) runs(found runtimes.Found, want string) store.Workload {
	u.t.Helper()
	r := store.Workload{Namespace: "default", Name: found.Name, RuntimeLabels: trustedLabels(found)}
	u.labelRunning(&r, found)
	return u.joins(r, want)
}

func (u *upgradedHost) joins(r store.Workload, want string) store.Workload {
	u.t.Helper()
	u.index.Upsert(identity.Workload{ID: r.Name, Namespace: r.Namespace, Name: r.Name, Labels: r.RuntimeLabels, Local: true, Source: identity.SourceCNI})
	if got := u.index.View().Workload(r.Name).Service.Name; got != want {
		u.t.Errorf("%s is in the service %s, want %s; it has %v", r.Name, got, want, r.RuntimeLabels)
	}
	u.index.Withdraw(r.Name, identity.SourceCNI)
	return r
}

var (
	builtLabels   = identity.Labels{"com.docker.compose.project": "shop", "com.docker.compose.service": "api"}
	composeLabels = withLabel(builtLabels, "com.docker.compose.config-hash", "1")
)

func TestServiceKeepsNameFromImage(t *testing.T) {
	for service, image := range map[string]identity.Labels{
		"billing":  {identity.ServiceNameLabel: "billing"},
		"web":      {"app": "web"},
		"shop-api": builtLabels,
	} {
		for _, wasRunning := range []bool{true, false} {
			u := upgrade(t, map[string]identity.Labels{service: image})
			if wasRunning {
				u.runs(foundWith("first", "ours", image, nil), service)
			} else {
				u.starts(foundWith("first", "ours", image, nil), service)
			}
			u.restart()

			next := u.starts(foundWith("next", "ours", image, nil), service)
			if !maps.Equal(next.Image.Kept, image) || !maps.Equal(intersection(next.RuntimeLabels, image), image) {
				t.Errorf("%s: got %+v, want it to keep the labels that its policy selects", service, next)
			}
			id := identity.Service{Namespace: "default", Name: service}
			if got := u.index.View().NativeSelectorOf(id, nil).MatchLabels; !maps.Equal(got, map[string]string{identity.ServiceLabel: service}) {
				t.Errorf("%s: got the selector %v", service, got)
			}
			if got := u.imageNames.unmoved()[id]; !maps.Equal(got, image) {
				t.Errorf("%s: the status names %v, want %v", service, got, image)
			}
			u.starts(foundWith("stranger", "theirs", image, nil), "stranger")

			// The user moves the labels. Only a rollback can use the old image afterwards.
			u.starts(foundWith("next", "ours", nil, image), service)
			if left := u.imageNames.unmoved(); len(left) > 0 {
				t.Errorf("%s: the status still names %v", service, left)
			}
			u.starts(foundWith("job", "ours", image, nil), "job")
			u.starts(foundWith("next", "ours", image, nil), service)
		}
	}
}

func intersection(a, b identity.Labels) identity.Labels {
	out := maps.Clone(a)
	maps.DeleteFunc(out, func(key, value string) bool { return b[key] != value })
	return out
}

func TestImageJoinsNoOtherService(t *testing.T) {
	named := identity.Labels{identity.ServiceNameLabel: "db"}
	u := upgrade(t, map[string]identity.Labels{"shop-api": composeLabels, "db": named, "backup": {nameLabel: "backup"}})
	u.starts(foundWith("built", "shop-api", builtLabels, nil), "built")
	u.starts(foundWith("committed", "shop-api", composeLabels, nil), "committed")
	u.starts(foundWith("claims", "theirs", identity.Labels{"app": "backup"}, nil), "claims")

	// A container that runs keeps its service, but makes no exception for the next one.
	u.runs(foundWith("running", "shop-api", builtLabels, nil), "shop-api")
	u.starts(foundWith("running", "shop-api", builtLabels, nil), "running")
	u.starts(foundWith("shop-api-1", "shop-api", builtLabels, composeLabels), "shop-api")

	u.runs(foundWith("db-1", "postgres", nil, named), "db")
	u.starts(foundWith("job", "theirs", named, nil), "job")

	// A service that is newer than the upgrade gets no exception after a restart either.
	later := identity.Labels{"app": "later"}
	u.starts(foundWith("later-1", "ours", nil, later), "later")
	u.restart()
	u.starts(foundWith("job", "ours", later, nil), "job")
}

func TestKeptImageGainsNoLabel(t *testing.T) {
	image := identity.Labels{identity.ServiceNameLabel: "billing"}
	u := upgrade(t, map[string]identity.Labels{"billing": image})
	u.runs(foundWith("x", "ours", image, nil), "billing")

	r := u.starts(foundWith("x", "ours", withLabel(builtLabels, identity.ServiceNameLabel, "billing"), nil), "billing")
	if project := naming.Project(r.RuntimeLabels); project != "" {
		t.Errorf("a later image has joined the project %s", project)
	}
}

func TestOwnLabelEndsAnAssumedName(t *testing.T) {
	named := identity.Labels{identity.ServiceNameLabel: "backup"}
	u := upgrade(t, map[string]identity.Labels{"backup": named})
	u.starts(foundWith("first", "theirs", named, nil), "backup") // nothing shows yet that no image has named it
	u.starts(foundWith("nightly", "ours", nil, named), "backup")
	u.starts(foundWith("second", "theirs", named, nil), "second")
}

func TestRunningContainerKeepsNameBesideOthers(t *testing.T) {
	labels := identity.Labels{"app": "mix"}
	u := upgrade(t, map[string]identity.Labels{"mix": labels})
	u.runs(foundWith("a", "plain", nil, labels), "mix")
	u.runs(foundWith("b", "labeled", labels, nil), "mix")
	u.starts(foundWith("a", "plain", nil, labels), "mix")
	u.starts(foundWith("b", "labeled", labels, nil), "mix")
}

// The labels of a built image must not claim a name for their project, which would take it from the container itself.
func TestRecreatedContainerOfBuiltImageKeepsItsService(t *testing.T) {
	u := upgrade(t, nil)
	for range 3 {
		u.starts(foundWith("shop-api", "shop-api", builtLabels, nil), "shop-api")
	}
}
