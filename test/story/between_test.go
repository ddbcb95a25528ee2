package story

import "testing"

func TestGapExcusesOnlyWhatItNames(t *testing.T) {
	w := world{zone: &zone{}}
	for _, name := range []string{"web", "api", "db"} {
		w.services = append(w.services, &service{id: "shop/" + name, project: "shop", name: name})
	}
	x := call{"shop/api", "shop/db", 5432}

	for name, c := range map[string]struct {
		gap     permissionChange // of the ingress of shop/db
		between answer
		want    bool
	}{
		"the call":        {permissionChange{Peer: "shop/api", Loses: "TCP/5432"}, no, true},
		"a group":         {permissionChange{Peer: "every pod", Loses: "everything"}, no, true},
		"no such state":   {permissionChange{Peer: "every pod", Loses: "everything"}, yes, false},
		"another port":    {permissionChange{Peer: "shop/api", Loses: "everything but TCP/5432"}, no, false},
		"another client":  {permissionChange{Peer: "shop/web", Loses: "TCP/5432"}, no, false},
		"another outcome": {permissionChange{Peer: "shop/api", Gains: "TCP/5432"}, no, false},
	} {
		c.gap.Service, c.gap.Direction = "shop/db", "ingress"
		preview := &command{}
		preview.Transient.Changes = []permissionChange{c.gap}
		change := &turn{command: &command{preview: preview}, between: []matrix{{verdicts: map[call]verdict{x: {passes: c.between}}}}}

		if got := w.isNamedGap(change, x, false); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestLowerModeExcusesOnlyMovedDenial(t *testing.T) {
	w := world{zone: &zone{}}
	for _, name := range []string{"web", "api", "db"} {
		w.services = append(w.services, &service{id: "shop/" + name, project: "shop", name: name})
	}
	x := call{"shop/api", "shop/db", 5432}
	modes := func(client, server string) matrix {
		return matrix{verdicts: map[call]verdict{x: {egress: no, ingress: no}}, modes: map[string]string{x.client: client, x.server: server}}
	}

	for name, c := range map[string]struct {
		edit func(*turn)
		want bool
	}{
		"the denial moves":         {func(*turn) {}, true},
		"the server always blocks": {func(t *turn) { t.before = modes("enforce", "enforce") }, false},
		"no mode is lowered":       {func(t *turn) { t.after = modes("enforce", "enforce") }, false},
		"nothing is listed":        {func(t *turn) { t.command.preview.Transient.Changes = nil }, false},
		"another server is listed": {func(t *turn) { t.command.preview.Transient.Changes[0].Peer = "shop/web" }, false},
		"another port is listed":   {func(t *turn) { t.command.preview.Transient.Changes[0].Gains = "TCP/80" }, false},
	} {
		preview := &command{}
		preview.Transient.Changes = []permissionChange{{Service: x.client, Direction: "egress", Peer: x.server, Gains: "TCP/5432"}}
		change := &turn{command: &command{preview: preview}, before: modes("enforce", "alert"), after: modes("alert", "enforce")}
		c.edit(change)
		if got := w.outrunsHeldDenial(change, x); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
