package restart

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestHost(t *testing.T) {
	service := func(name, service string, needs ...string) Member {
		labels := map[string]string{composeProject: "wiki", composeService: service, composeDirectory: "/w", composeFiles: "a.yaml,/b c.yaml"}
		return Member{ID: "id-" + name, Name: name, Labels: labels, Needs: needs}
	}
	with := func(m Member, key, value string) Member {
		m.Labels = maps.Clone(m.Labels)
		m.Labels[key] = value
		return m
	}
	stopped := func(m Member) Member {
		m.Stopped = true
		return m
	}
	php := service("php-1", "php")
	const up = "docker compose -p wiki --project-directory /w -f /w/a.yaml -f '/b c.yaml' up -d --force-recreate --no-deps"

	for name, tt := range map[string]struct {
		list     []Member // the first is the subject
		sharers  []string
		recreate string
	}{
		"alone":     {[]Member{php, service("db-1", "db")}, nil, up + " -- php"},
		"replicas":  {[]Member{php, service("php-2", "php"), with(service("run", "php"), composeOneOff, "True")}, nil, up + " --scale php=2 -- php"},
		"Compose 1": {[]Member{with(php, composeVersion, "1.29.2")}, nil, strings.Replace(up, " ", "-", 1) + " -- php"},
		"a chain": {[]Member{php, service("a-log", "log", "id-web-1"), service("web-1", "web", "php-1")},
			[]string{"web-1", "a-log"}, up + " -- log php web"},
		"a plain sharer":    {[]Member{php, {ID: "d", Name: "debug", Needs: []string{"id-php-1"}}}, []string{"debug"}, ""},
		"a stopped sharer":  {[]Member{php, stopped(service("backup-1", "backup", "php-1"))}, nil, ""},
		"a stopped replica": {[]Member{php, stopped(service("php-2", "php"))}, nil, ""},
		"another project":   {[]Member{php, with(service("web-1", "web", "php-1"), composeProject, "blog")}, []string{"web-1"}, ""},
		"labels of a build": {[]Member{{ID: "j", Name: "job", Labels: map[string]string{composeProject: "wiki", composeService: "php"}}, php}, nil, ""},
	} {
		host := NewHost(tt.list)
		recreate := ""
		if r := host.Recreation(tt.list[0]); r != nil {
			recreate = Recreate(r)
		}
		if sharers := host.Sharers(tt.list[0]); !slices.Equal(sharers, tt.sharers) || recreate != tt.recreate {
			t.Errorf("%s: got %q and %q, want %q and %q", name, sharers, recreate, tt.sharers, tt.recreate)
		}
	}
}
