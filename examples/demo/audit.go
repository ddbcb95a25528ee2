package demo

import (
	"context"
	"regexp"
	"strings"
)

// actAudit finds the calls of earlier acts in the history.
func actAudit(ctx context.Context, s *stage, t *teller) error {
	args := []string{"exposure", victimService, "--since", "1h", "--details"}
	t.command("bulkhead " + strings.Join(args, " "))
	out, err := s.cli(ctx, args...)
	if err != nil {
		return err
	}
	t.quote(out, 40)

	listed := func(client, through string) bool {
		return regexp.MustCompile("/" + client + " +TCP/.*" + through).MatchString(out)
	}
	t.promise(listed(attackerService, "mode learn"), "the attacker's call while learning", "in the history")
	t.promise(listed(newcomerService, "since the change"), "the call between allow and undo", "in the history, with its change")
	return nil
}
