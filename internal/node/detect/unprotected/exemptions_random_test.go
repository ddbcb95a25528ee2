//go:build !race

package unprotected_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// A quick reinstallation raises no alert in any order. If the old pod keeps running, it has lost its protection.
func TestReinstallationInAnyOrder(t *testing.T) {
	seed := testseed.Get(t)
	for run := range uint64(500) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.object("shop/closed", closeIn)
			r.label("shop", enforce)
			r.object("shop/db", dbExemption)
			r.run("shop/db")
			r.expect()

			random := rand.New(rand.NewPCG(seed, run))
			if podStays := run%10 == 0; podStays {
				r.interleave(random, r.rewriting(), r.podStarting())
				r.expect("shop/db lost")
			} else {
				r.interleave(random, r.rewriting(), r.podStarting(), r.podEnding())
				r.expect()
			}
		})
	}
}
