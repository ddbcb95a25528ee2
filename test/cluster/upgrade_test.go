//go:build upgrade

package cluster

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestMixedReleases rolls one host back to the release in BULKHEAD_OLD_BIN, and upgrades it again. Changes and the
// emergency switch pass in both directions, and those of an upgraded host are whole on the others. Each host
// can compare its position with those of the others.
func TestMixedReleases(t *testing.T) {
	r := startRenames(t, threeNodes(t), 60)
	restartWith := func(bin string) {
		defer func(current string) { r.Bin = current }(r.Bin)
		r.Bin = bin
		must(t, r.StopDaemon("n3"))
		must(t, r.StartDaemon(r.ctx, "n3"))
		must(t, r.AwaitAgreement(r.ctx))
	}
	restartWith(os.Getenv("BULKHEAD_OLD_BIN"))

	verify := r.watch("n1", "n2")
	for _, writer := range []string{"n1", "n2"} {
		r.write(writer)
		r.await(r.Names()...)
	}
	verify()
	r.write("n3")
	r.await(r.Names()...)
	must(t, r.AwaitAgreement(r.ctx))
	for _, n := range r.Names() {
		must(t, Until(r.ctx, "equal positions in the status of "+n, func(ctx context.Context) (string, error) {
			status, err := r.API(n).ClusterStatus(ctx)
			differs := func(m api.ClusterMember) bool { return m.Error != "" || !m.Agrees || m.Behind+m.Ahead > 0 }
			if len(status.Members) != len(r.Names()) || slices.ContainsFunc(status.Members, differs) {
				return fmt.Sprintf("%+v", status.Members), err
			}
			return "", err
		}))
	}

	for i, writer := range []string{"n1", "n3", "n3", "n2"} {
		request := []api.ApplyRequest{{Mode: "learn", Services: []string{"*"}}, {Do: api.DoLift}}[i%2]
		_, err := r.API(writer).Apply(r.ctx, request)
		must(t, err)
		for _, n := range r.Names() {
			must(t, Until(r.ctx, "the switch of "+writer+" on "+n, func(ctx context.Context) (string, error) {
				s, err := r.API(n).Status(ctx)
				if (s.Emergency != nil) != (i%2 == 0) {
					return fmt.Sprint(s.Emergency), err
				}
				return "", err
			}))
		}
	}

	restartWith(r.Bin)
	r = startRenames(t, r.Fixture, 60)
	defer r.watch(r.Names()...)()
	r.write("n3")
	r.await(r.Names()...)
}
