package demo

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// exitNotYet is the exit code of "bulkhead protect" while steps remain.
const exitNotYet = 4

// protect runs "bulkhead protect" for each namespace of the shop, and reports whether all services are enforced. The
// demo learns for seconds instead of days, so it accepts the risk of too little traffic.
func (s *stage) protect(ctx context.Context, t *teller) (done bool, err error) {
	var namespaces []string
	for _, p := range s.graph.Pods() {
		namespaces = append(namespaces, p.Service.Namespace)
	}
	slices.Sort(namespaces)
	done = true
	for i, namespace := range slices.Compact(namespaces) {
		args := []string{"protect", "-n", namespace, "--accept", "traffic", "--yes"}
		t.command("bulkhead " + strings.Join(args, " "))
		out, err := s.cli(ctx, args...)
		if stepsRemain(err) {
			done = false
		} else if err != nil {
			return false, err
		}
		if last := strings.LastIndex(out, "\n\n"); i > 0 && last >= 0 {
			out = out[last+2:] // only the conclusion
		}
		t.quote(out, 40)
	}
	return done, nil
}

// shopFront is the answer to the question about the port that the shoppers call.
const shopFront = "published:default/frontend:TCP/8080=outside"

// answer takes the step that has waited for the decision on who may call the shop's published port.
func (s *stage) answer(ctx context.Context, t *teller) error {
	before, err := s.client.Policies(ctx)
	if err != nil {
		return err
	}
	args := []string{"protect", "default/frontend", "--accept", "traffic", "--yes", "--answer", shopFront}
	t.command("bulkhead " + strings.Join(args, " "))
	out, err := s.cli(ctx, args...)
	if !stepsRemain(err) {
		return fmt.Errorf("protect did not try the policy of frontend: %v\n%s", err, out)
	}
	t.quote(out, 12)
	guessed := slices.ContainsFunc(before, func(p api.Policy) bool { return p.Name == "frontend" })
	t.promise(!guessed, "a published port", "opened only after an answer")
	return nil
}

func stepsRemain(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == exitNotYet
}

func actAlert(ctx context.Context, s *stage, t *teller) error {
	if _, err := s.protect(ctx, t); err != nil {
		return err
	}
	if err := s.answer(ctx, t); err != nil {
		return err
	}
	t.command("bulkhead policy get " + friendService)
	policies, err := s.client.Policies(ctx)
	if err != nil {
		return err
	}
	for _, p := range policies {
		if p.Name == friendService {
			t.quote(p.YAML, 28)
		}
	}
	found, err := s.cli(ctx, "policy", "generate", "--out", s.dir+"/policies")
	if err == nil {
		found, err = s.cli(ctx, "policy", "lint", "-f", s.dir+"/policies")
	}
	t.promise(err == nil && len(policies) > 0, "generated policies", "%d, and lint finds no error", len(policies))
	if err != nil {
		return fmt.Errorf("%w\n%s", err, found)
	}
	if err := traffic(ctx, s, t, "calls in mode alert"); err != nil {
		return err
	}
	status, err := s.client.Status(ctx)
	if err != nil {
		return err
	}
	t.promise(status.Counters.WouldDeny == 0, "false alarms in mode alert", "%d connections that policy would deny", status.Counters.WouldDeny)
	return nil
}

// actEnforce enforces, and then makes every call again over a new connection, as a restart of each service would.
func actEnforce(ctx context.Context, s *stage, t *teller) error {
	done, err := s.protect(ctx, t)
	if err != nil {
		return err
	}
	t.promise(done, "every service is enforced", "the preview blocks only the attacker's call, which was refused")
	if !done {
		return errors.New("protect left services unenforced")
	}
	if err := traffic(ctx, s, t, "calls in mode enforce"); err != nil {
		return err
	}
	once, err := s.once(ctx)
	if err != nil {
		return err
	}
	t.promise(once.failures == 0 && once.edges > 0, "every call once more, as after a restart", "%s", once)
	return nil
}
