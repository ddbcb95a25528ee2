package restart

import (
	"slices"
	"testing"
)

func TestCommand(t *testing.T) {
	type labels = map[string]string
	migrate := labels{composeProject: "shop", composeService: "migrate"}
	replica := labels{"pod-template-hash": "7d"}
	for _, tt := range []struct {
		c    Container
		want string
	}{
		{Container{Engine: Docker, Name: "vpn", Sharers: []string{"a", "b c"}}, "docker restart vpn && docker restart a 'b c'"},
		{Container{Engine: Docker, Labels: migrate}, "docker compose -p shop start migrate"},
		{Container{Engine: Docker, Name: "web.1", Labels: labels{swarmService: "web"}}, "docker service update --force web"},
		{Container{Engine: Podman, Name: "db", Labels: labels{systemdUnit: "podman-compose@shop.service"}}, "podman restart db"},
		{Container{Engine: Podman, Name: "db", Labels: labels{systemdUnit: "db.service"}}, "systemctl restart db.service"},
		{Container{Engine: Podman, Labels: migrate},
			"podman start --filter label=com.docker.compose.project=shop --filter label=com.docker.compose.service=migrate"},
		{Container{Engine: "nerdctl", Name: "db"}, "nerdctl restart db"},
		{Container{Engine: Nomad, ID: "a1"}, "nomad alloc stop -namespace shop a1"},
		{Container{Engine: Kubernetes, Name: "web-7d", Labels: replica}, "kubectl -n shop delete pod web-7d"},
		{Container{Engine: Kubernetes, Controller: "web", Labels: replica}, "kubectl -n shop rollout restart deployment/web"},
		{Container{Engine: Kubernetes, Name: "bare"}, "kubectl -n shop get pod bare -o yaml | kubectl replace --force -f -"},
	} {
		tt.c.Namespace = "shop"
		if got := Command(tt.c); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.c, got, tt.want)
		}
	}
}

func TestCommands(t *testing.T) {
	pod := func(namespace, controller, label string) Container {
		return Container{Engine: Kubernetes, Namespace: namespace, Name: "p", Controller: controller, Labels: map[string]string{label: "x"}}
	}
	got := Commands([]Container{
		pod("shop", "web", "pod-template-hash"), pod("ops", "mon", "pod-template-hash"), pod("shop", "", "pod-template-hash"),
		pod("shop", "db", "statefulset.kubernetes.io/pod-name"),
	})
	want := []string{
		"kubectl -n shop rollout restart deployment/web statefulset/db", "kubectl -n ops rollout restart deployment/mon",
		"kubectl -n shop delete pod p",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
