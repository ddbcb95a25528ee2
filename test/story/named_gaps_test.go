package story

import "testing"

func TestGapCoversOnlyWhatItNames(t *testing.T) {
	var w world
	for _, name := range []string{"web", "api", "db"} {
		w.services = append(w.services, &service{id: "shop/" + name, project: "shop", name: name})
	}
	for gap, want := range map[string]bool{
		"shop/api → shop/db (TCP/5432, TCP/8080)":      true,
		"shop/api → shop/db (TCP/5000-6000)":           true,
		"shop/api → shop/db (TCP (every port))":        true,
		"shop/api → shop/db (everything)":              true,
		"shop/web → shop/db (TCP/80) and other calls":  true,
		"shop/api → shop/db (everything but TCP/5432)": false,
		"shop/api → shop/db (TCP/8080, UDP/5432)":      false,
		"shop/web → shop/db (TCP/5432)":                false,
		"shop/db → shop/api (TCP/5432)":                false,
		"lookups of * by shop/api":                     false,
	} {
		if got := w.gapCovers("while the change is written, "+gap+" can be denied", call{"shop/api", "shop/db", 5432}); got != want {
			t.Errorf("%s: got %t, want %t", gap, got, want)
		}
	}
}
