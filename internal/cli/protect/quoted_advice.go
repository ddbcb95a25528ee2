package protect

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// quotedAdvice states the purposes of the commands in [api.Patch.Commands]. It omits those with a placeholder. stored
// returns the stored name of a service.
func quotedAdvice(commands []string, stored func(string) string) (list []advice.Advice) {
	for _, line := range commands {
		// The arguments are names and ports, which have no spaces, and are quoted only if they have a wildcard.
		words := strings.Fields(strings.ReplaceAll(line, "'", ""))
		if len(words) < 3 {
			continue
		}
		a := advice.Advice{Command: line, Purpose: advice.Purpose(words[1])}
		args := words[2:]

		if a.Purpose == advice.Protect {
			a.Services = []string{stored(args[0])}
			list = append(list, a)
		} else if call, ok := callIn(args, stored); ok && (a.Purpose == advice.Allow || a.Purpose == advice.Deny) {
			a.Calls = []advice.Call{call}
			list = append(list, a)
		}
	}
	return list
}

// callIn returns the call that the arguments of allow or deny begin with.
func callIn(args []string, stored func(string) string) (call advice.Call, ok bool) {
	if len(args) < 3 {
		return call, false
	}
	end := func(name string) string {
		if strings.Contains(name, "/") {
			return stored(name)
		}
		return name
	}

	protocol, ports, _ := strings.Cut(args[2], "/")
	call = advice.Call{Client: end(args[0]), Server: end(args[1]), Protocol: protocol}
	numbers, _ := fmt.Sscanf(ports, "%d-%d", &call.Port, &call.EndPort) // a single port ends it early
	return call, numbers > 0 || protocol == api.ProtocolLookup
}
