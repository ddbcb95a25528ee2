//go:build unix

package downtime

import (
	"testing"
	"time"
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
			if list.Cover("other", name) != want {
				t.Errorf("%q: got %t", name, !want)
			}
		}
	}
	if !list.Cover("c1", "") || !list.Cover("c2", "renamed") {
		t.Error("a listed ID is not covered")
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
