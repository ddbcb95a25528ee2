package demo

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// hints tells how to play with the shop that KEEP leaves up: on the map first where no policy is active yet.
func (s *stage) hints(t *teller, learned bool) {
	bulkhead := fmt.Sprintf("%s --lab %s", filepath.Join(s.bin, "bulkhead"), s.lab.Name)
	lab := filepath.Join(s.bin, "bulkhead-lab")
	attacker, err := s.graph.PodOf(attackerService)
	victim, err2 := s.graph.PodOf(victimService)
	if err != nil || err2 != nil {
		return // the battle has found both before
	}
	attack := fmt.Sprintf("%s exec --name %s %s -- %s attack connect -to %s", lab, s.lab.Name, podName(attacker),
		strings.Join(s.shop(), " "), net.JoinHostPort(victim.Addrs[0].String(), "6379"))
	t.say("")
	t.say("The shop stays up.")
	if learned {
		t.say("1. Open the map:")
		t.command(bulkhead + " ui")
		t.say("2. There: Policy, \"Generate from observed traffic\", mode enforce. Red lines are calls that would break: two attacks.")
		t.say("   \"Apply\", then \"Keep it\".")
		t.say("3. In another terminal, attack as %s; \"succeeded\" is 0, and the map shows what was denied:", attackerService)
		t.command(attack)
		t.say("More to try:")
	}
	for _, line := range []string{
		bulkhead + " ui",
		bulkhead + " graph",
		bulkhead + " alerts",
		bulkhead + " explain " + attackerService + " " + victimService + " TCP/6379",
		bulkhead + " exposure " + victimService,
		attack,
	} {
		if !learned || line != attack && !strings.HasSuffix(line, " ui") {
			t.command(line)
		}
	}
	t.say("Take it down with: %s down --name %s; rm -r %s", lab, s.lab.Name, s.dir)
}

func read(file string) string {
	b, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
