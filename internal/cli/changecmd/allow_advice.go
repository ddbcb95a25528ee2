package changecmd

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// adviceOf states the purposes of the commands in [api.Patch.Commands], with those for one call first. It omits a command
// that has a placeholder.
func (a *app) adviceOf(commands []string) []advice.Advice {
	var forCalls, forServices []advice.Advice
	for _, line := range commands {
		// The arguments are names and ports, which have no spaces, and are quoted only if they have a wildcard.
		words := strings.Fields(strings.ReplaceAll(line, "'", ""))
		if len(words) < 3 {
			continue
		}
		next := advice.Advice{Command: a.Platform().Invoked(line), Purpose: advice.Purpose(words[1])}
		switch args := words[2:]; {
		case next.Purpose == advice.Protect:
			next.Services = []string{a.Qualified(args[0])}
			forServices = append(forServices, next)
		case len(args) >= 3 && (next.Purpose == advice.Allow || next.Purpose == advice.Deny):
			if c, err := a.readCall(args); err == nil {
				next.Calls = []advice.Call{{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port, EndPort: c.EndPort}}
				forCalls = append(forCalls, next)
			}
		}
	}
	return append(forCalls, forServices...)
}

// deletionAdvice returns the command of [cli.Env.Deletion] as advice, unless it is empty.
func deletionAdvice(deletion string) []advice.Advice {
	if deletion == "" {
		return nil
	}
	return []advice.Advice{{Command: deletion, Purpose: advice.Apply}}
}

// removedFiles returns those of the edited files that no longer exist.
func removedFiles(edited []string) []string {
	return slices.DeleteFunc(slices.Clone(edited), func(file string) bool {
		_, err := os.Lstat(file)
		return !errors.Is(err, fs.ErrNotExist)
	})
}
