package story

import (
	"math/rand/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/kernelprofile"
)

// kernelNames returns the profiles that a story's daemons can simulate.
func kernelNames() []string {
	return namesOf(kernelprofile.Named(), func(p kernelprofile.Profile) string { return p.Name })
}

// drawKernel returns the profile of a seed. A third of the stories keep every feature of the running kernel. It has dice of
// its own, so that a new profile changes no other draw.
func drawKernel(seed uint64) string {
	d := dice{rand.New(rand.NewPCG(seed, 2))}
	return d.maybe(2.0/3, d.pick(kernelNames()...))
}

// simulating returns the environment in which a daemon lacks the features of a profile.
func simulating(kernel string) []string {
	if kernel == "" {
		return nil
	}
	return []string{kernelprofile.Variable + "=" + kernelprofile.Without(kernel)}
}
