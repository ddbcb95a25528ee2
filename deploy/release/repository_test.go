//go:build e2e && threenodes

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// gitRepository is a Git repository in the folder "policies", with a controller that applies it on the server side,
// corrects drift and prunes.
type gitRepository struct {
	*story
	applied []string          // the objects of the last sync, as arguments of kubectl
	before  []map[pair]string // the verdicts before each commit
	foreign string            // the objects that are not in the repository
}

const git = "git -C policies -c user.name=test -c user.email=test@example.com "

func newRepository(s *story) *gitRepository {
	s.user.run("git init -q policies; " + git + "commit -q --allow-empty -m start")
	r := &gitRepository{story: s}
	r.foreign = r.foreignObjects()
	return r
}

func (r *gitRepository) foreignObjects() string {
	const fields = `{.uid} {.generation} {.labels} {.annotations} {.deletionTimestamp}{"\n"}`
	return r.admin.run(fmt.Sprintf("kubectl -n %[2]s get namespace/%[1]s namespace/%[2]s bhp/ledger deployment/ledger "+
		"-o jsonpath='{range .items[*].metadata}%[3]s{end}'", r.namespace, r.other, fields))
}

func (r *gitRepository) commit() {
	r.before = append(r.before, r.verdicts())
	r.user.run(git + "add -A; " + git + "commit -q -m step; " + git + "show --stat")
	r.sync()
}

func (r *gitRepository) sync() {
	var objects []string
	if r.user.run(git+"ls-files '*.yaml'") != "" {
		const each = `{range .items[*]}{.kind}/{.metadata.name} --namespace={.metadata.namespace}{"\n"}{end}`
		objects = slices.Collect(strings.Lines(r.user.run("kubectl apply --server-side --force-conflicts " +
			"--field-manager kustomize-controller -f policies -o jsonpath='" + each + "' 2>/dev/null")))
	}
	for _, old := range r.applied {
		if !slices.Contains(objects, old) {
			r.user.run("kubectl delete " + old)
		}
	}
	r.applied = objects
}

// revertAll reverts every commit, the latest first. Each revert must restore the verdicts, and touch nothing else.
func (r *gitRepository) revertAll() {
	t := r.user.t
	commits := strings.Fields(r.user.run(git + "rev-list HEAD"))
	last := r.verdicts()
	for i, want := range slices.Backward(r.before) {
		r.user.run(git + "revert --no-edit " + commits[len(r.before)-1-i])
		r.sync()

		if !wait.Within(time.Minute, func() bool { return maps.Equal(r.verdicts(), want) }) {
			t.Fatalf("after the revert of commit %d: got %v, want %v", i+1, r.verdicts(), want)
		}
		for p, verdict := range want {
			if verdict != last[p] {
				r.awaitCall(p, verdict != "deny")
			}
		}
		last = want
		if got := r.foreignObjects(); got != r.foreign {
			t.Fatalf("after the revert of commit %d: got\n%s\nwant\n%s", i+1, got, r.foreign)
		}
	}
}

// verdicts asks the daemons instead of sending packets, which would be learned.
func (r *gitRepository) verdicts() map[pair]string {
	out := map[pair]string{}
	for _, p := range []pair{usual, dependency, tried, stranger, backward} {
		text, _ := r.admin.try("kubectl bulkhead explain " + r.args(p) + " -o json 2>/dev/null")
		var x struct{ Verdict string }
		if err := json.Unmarshal([]byte(text), &x); err != nil {
			r.user.t.Fatalf("explain %v: got %q: %v", p, text, err)
		}
		out[p] = x.Verdict
	}
	return out
}
