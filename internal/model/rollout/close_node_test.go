package rollout

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestCloseNodeWaitsForNoServiceThatHasGone(t *testing.T) {
	r := &Run{Facts: &Facts{}, Opts: &Options{Selects: func(string) bool { return true }}, Report: NewReport()}
	r.Facts.Modes = []api.ServiceMode{{Service: "shop/gone"}, {Service: "shop/web", Workloads: 1}}
	r.exposure.Services = []api.ServiceExposure{{Service: "shop/gone", OpenToNode: true}, {Service: "shop/web", OpenToNode: true}}
	r.exposures = map[string]*api.ServiceExposure{"shop/gone": &r.exposure.Services[0], "shop/web": &r.exposure.Services[1]}

	plan, err := r.PlanCloseNode(t.Context(), r.Facts)
	if want := []string{"bulkhead protect shop/web"}; err != nil || !slices.Equal(plan.Commands, want) {
		t.Errorf("got the commands %q and the error %v, want %q", plan.Commands, err, want)
	}
}
