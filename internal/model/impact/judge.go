package impact

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Scope says where a change intends a kind of consequence. The zero value is nowhere.
type Scope uint8

// The scopes, which can be combined.
const (
	Own      Scope = 1 << iota // at the services that the change is for
	Stopped                    // at services that do not run
	Latent                     // as long as it decides no packet
	Outside                    // for calls with an end that is not a service
	Anywhere                   // without a condition
)

// Kinds has the scope of each kind of consequence that a change intends.
type Kinds map[string]Scope

// Intent declares what a change is meant to cause. Each of its functions may be nil, which is false for everything.
type Intent struct {
	Kinds     Kinds
	IsOwn     func(service string) bool
	IsStopped func(service string) bool
	Accepts   func(api.Consequence) bool // the user has decided on this one
}

// Judge returns the consequences that a change does not intend. Any of them holds it back, including a kind that only a
// later release knows.
func Judge(list []api.Consequence, intent Intent) (unintended []api.Consequence) {
	for _, c := range list {
		switch scope := intent.Kinds[c.Kind]; {
		case scope&Anywhere != 0:
		case scope&Latent != 0 && c.Latent:
		case scope&Outside != 0 && c.Call != nil && !(isService(c.Call.Client) && isService(c.Call.Server)):
		case scope&Own != 0 && intent.IsOwn != nil && intent.IsOwn(c.Service):
		case scope&Stopped != 0 && intent.IsStopped != nil && intent.IsStopped(c.Service):
		case intent.Accepts != nil && intent.Accepts(c):
		default:
			unintended = append(unintended, c)
		}
	}
	return unintended
}

func isService(end string) bool {
	_, err := identity.ParseService(end)
	return err == nil
}

// OfKind returns the consequences of some kinds.
func OfKind(list []api.Consequence, kinds ...string) []api.Consequence {
	return slices.DeleteFunc(slices.Clone(list), func(c api.Consequence) bool { return !slices.Contains(kinds, c.Kind) })
}
