package rollout

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestUnready(t *testing.T) {
	for _, tt := range []struct {
		name     string
		learning api.ServiceLearning
		want     []string
	}{
		{"ready", api.ServiceLearning{Ready: true, StartSeen: true}, nil},
		{"new", api.ServiceLearning{}, []string{RiskStart, RiskTraffic}},
		{"quiet for a week", api.ServiceLearning{EnoughTraffic: true, Unseen: 1}, []string{RiskStart}},
		{"busy for seconds", api.ServiceLearning{StartSeen: true, Unseen: 0.001}, []string{RiskTraffic}},
		{"awaits only a review", api.ServiceLearning{StartSeen: true, EnoughTraffic: true, Held: 1}, nil},
	} {
		f := &Facts{Learning: map[string]api.ServiceLearning{"shop/db": tt.learning}}
		var got []string
		for _, b := range f.unready(api.ServiceMode{Service: "shop/db", Workloads: 1}, &Options{}) {
			got = append(got, b.Risk)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got the risks %q, want %q", tt.name, got, tt.want)
		}
	}
}

// A service without workloads, such as a job between two runs, needs a blocker until one of its starts was seen.
func TestUnreadyWhileStopped(t *testing.T) {
	for want, learning := range map[string]api.ServiceLearning{RiskStart: {EnoughTraffic: true}, RiskTraffic: {}} {
		f := &Facts{Learning: map[string]api.ServiceLearning{"shop/backup": learning}}
		if got := f.unready(api.ServiceMode{Service: "shop/backup"}, &Options{}); len(got) != 1 || got[0].Risk != want {
			t.Errorf("%+v: got the blockers %+v, want only the risk %s", learning, got, want)
		}
	}
}

func TestRestartPod(t *testing.T) {
	for want, w := range map[string]api.Workload{
		"kubectl -n shop rollout restart deployment/db":                       {Labels: map[string]string{"pod-template-hash": "x"}},
		"kubectl -n shop delete pod db-1":                                     {Operated: true},
		"kubectl -n shop get pod db-1 -o yaml | kubectl replace --force -f -": {},
	} {
		w.Name, w.Service = "db-1", "shop/db"
		if got := (&Facts{Workloads: []api.Workload{w}}).Restart(w.Service, true); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A mode of its own would outrank both the limit and the mode enforce of its policy.
func TestLimitedModeIsNotAdopted(t *testing.T) {
	for source, adopts := range map[string]bool{api.ModeFromLabel: true, api.ModeFromLimit: false} {
		m := api.ServiceMode{Service: "shop/db", Mode: alertMode, ModeOrigin: api.ModeOrigin{Source: source}}
		f := &Facts{Modes: []api.ServiceMode{m}}
		if got := f.canAdoptMode(m, &Options{}); got != adopts {
			t.Errorf("%s: got %t", source, got)
		}
	}
}
