package protect_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Every change for shop/db meets every situation. It must be held back exactly where its row says so, work after the
// printed remedy, and leave the bystanders as they were.

type situation string

const (
	missingNode situation = "missing node"
	follower    situation = "follower"     // shop/admin has the mode of shop/db
	stoppedJob  situation = "stopped job"  // shop/backup has called shop/db
	carriedMode situation = "carried mode" // the policy of shop/db carries its mode
	unusedCall  situation = "unused call"  // shop/db may call staging/api, and never has
	seenLookup  situation = "seen lookup"  // shop/db has looked up a name, and never called it
)

var (
	backupCall  = call{"shop/backup", "shop/db", 5432}
	allowedCall = call{"shop/db", "staging/api", 9000}
)

const (
	fromClients = "{from: [{podSelector: {matchLabels: {app: api}}}, {podSelector: {matchLabels: {app: backup}}}], ports: [{port: 5432}]}"
	ingressOfDB = selectsDB + ", ingress: [" + fromClients + "]"
	exactDB     = ingressOfDB + ", policyTypes: [Ingress, Egress]"
	wideRules   = "podSelector: {matchExpressions: [{key: app, operator: In, values: [api, db]}]}, ingress: [{}], egress: [{}]"
	removeWide  = "shop/api shop/db --answer wide:shop/rules:Policy=remove"
)

// row is one kind of change.
type row struct {
	mode, spec string // of shop/db, and of the policy shop/rules if there is one
	earlier    string // the arguments of a run that leads up to it
	prepare    func(*scene)

	args    string                                // of protect
	command string                                // or else another command
	other   func(*scene) (taken bool, out string) // or else a change that no command makes; see other_changes_test.go
	heldBy  []situation
	lowers  bool // it is meant to end the enforcement of shop/db
}

var rows = map[string]row{
	"update": {mode: "enforce", spec: exactDB, args: "shop/db", prepare: func(s *scene) {
		s.dial(strangerCall)
		s.decideEdge("accept", strangerCall)
	}},
	"revise":  {mode: "enforce", spec: exactDB, args: "shop/db --answer " + published + "=outside", heldBy: []situation{missingNode}},
	"alert":   {mode: "learn", args: "shop/db"},
	"shadow":  {mode: "enforce", spec: "podSelector: {}, ingress: [{}]", args: "shop/db"},
	"enforce": {mode: "alert", spec: exactDB, args: "shop/db", heldBy: []situation{missingNode, follower}},
	"promote": {mode: "enforce", spec: "podSelector: {}, ingress: [{}]", earlier: "shop/db", args: "shop/db", heldBy: []situation{missingNode}},
	"close": {mode: "enforce", spec: ingressOfDB, args: "-n shop --close", heldBy: []situation{missingNode}, prepare: func(s *scene) {
		const toDB = "podSelector: {matchLabels: {app: %s}}, egress: [{to: [{" + selectsDB + "}], ports: [{port: 5432}]}]"
		for _, client := range []string{"api", "backup"} {
			s.apply("", nativePolicy(client, fmt.Sprintf(toDB, client)))
			s.command("mode shop/" + client + " enforce --yes")
		}
	}},
	"routes": {mode: "enforce", spec: exactDB},
	"prune": {mode: "enforce", spec: exactDB, args: "shop/db --prune", prepare: func(s *scene) {
		s.dial(strangerCall)
		s.decideEdge("refuse", strangerCall)
		s.apply("", nativePolicy("staging", selectsDB+", ingress: [{ports: [{port: 5432}], from: "+
			"[{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: staging}}, podSelector: {matchLabels: {app: api}}}]}]"))
	}},
	"try-narrow":     {mode: "enforce", spec: wideRules, args: removeWide},
	"narrow":         {mode: "enforce", spec: wideRules, earlier: removeWide, args: removeWide, heldBy: []situation{missingNode}},
	"discard":        {mode: "enforce", spec: wideRules, earlier: removeWide, args: strings.Replace(removeWide, "=remove", "=keep", 1)},
	"shadow-lookups": {mode: "enforce", spec: exactDB, args: "shop/db --lookups"},
	"lookups":        {mode: "enforce", spec: exactDB, earlier: "shop/db --lookups", args: "shop/db --lookups", heldBy: []situation{missingNode}},
	"shadow-node":    {mode: "enforce", spec: exactDB, args: "shop/db --close-node"},
	"close-node":     {mode: "enforce", spec: exactDB, earlier: "shop/db --close-node", args: "shop/db --close-node", heldBy: []situation{missingNode}},
	"trial":          {mode: "enforce", spec: exactDB, args: "shop/db --trial 1m"},
	"end-trial": {mode: "enforce", spec: exactDB, earlier: "shop/db --trial 1m", args: "shop/db", prepare: func(s *scene) {
		s.clock.Add(2 * 60 * 60)
		s.apply("", nativePolicy("tick", "podSelector: {matchLabels: {app: none}}")) // a change evaluates the rules that expire
	}},

	"policy apply": {mode: "enforce", spec: exactDB, command: "policy apply -f next.yaml", heldBy: holdNextPolicy},
	"mode enforce": {mode: "alert", spec: exactDB, command: "mode shop/db enforce", heldBy: []situation{missingNode, follower}},
	"mode alert":   {mode: "enforce", spec: exactDB, command: "mode shop/db alert", heldBy: []situation{follower}, lowers: true},
	"undo": {mode: "alert", spec: exactDB, command: "undo", heldBy: []situation{follower}, lowers: true, prepare: func(s *scene) {
		s.command("mode shop/db enforce --yes")
	}},
	"mode alert, to be confirmed": {
		mode: "enforce", spec: exactDB, command: "mode shop/db alert --confirm-within 1h -o json", heldBy: []situation{follower}, lowers: true,
	},

	"response":        {mode: "alert", spec: exactDB, other: (*scene).respond, heldBy: []situation{missingNode}},
	"end of response": {mode: "alert", spec: exactDB, other: (*scene).endResponse, lowers: true, prepare: func(s *scene) { s.respond() }},
	"promote --after": {mode: "enforce", spec: exactDB, other: (*scene).promoteAutomatically, heldBy: holdNextPolicy},
	"webhook":         {mode: "enforce", spec: exactDB, other: (*scene).askWebhook, heldBy: holdNextPolicy},
	"map":             {mode: "enforce", spec: exactDB, other: (*scene).askMap, heldBy: holdNextPolicy},
	"PUT /v1/modes":   {mode: "enforce", spec: exactDB, other: (*scene).putMode, heldBy: []situation{follower}, lowers: true},
}

// nextPolicy replaces shop/rules by a narrower policy without a mode, which every path must hold back in the same situations.
var (
	nextPolicy     = nativePolicy("rules", selectsDB+", policyTypes: [Ingress, Egress], lookups: {}, "+fromAPI)
	holdNextPolicy = []situation{missingNode, carriedMode, stoppedJob, unusedCall, seenLookup}
)

func TestEveryActionHasRow(t *testing.T) {
	source, err := os.ReadFile("../../model/rollout/report.go")
	declared := regexp.MustCompile(`Action = "(.*?)"`).FindAllStringSubmatch(string(source), -1)
	if len(declared) == 0 {
		t.Fatalf("got no actions, and the error %v", err)
	}
	for _, action := range declared {
		if _, found := rows[action[1]]; !found {
			t.Errorf("the action %s has no row", action[1])
		}
	}
}

func checkCell(t *testing.T, action rollout.Action, r row, with situation) {
	s := r.newScene(t, with)
	before := s.modes()

	taken, out := r.attempt(s, action, "")
	if held := slices.Contains(r.heldBy, with); taken == held {
		t.Fatalf("got taken %t, want held back %t:\n%s", taken, held, out)
	}
	if !taken {
		cause := map[situation]string{
			missingNode: "elsewhere", follower: "shop/admin", carriedMode: "end the enforcement", stoppedJob: "shop/backup",
			unusedCall: "deny " + allowedCall.String() + ", which you have allowed", seenLookup: seenName,
		}
		if action == "webhook" { // it names no node, and lists a decided call among the risks
			cause[missingNode], cause[unusedCall] = "incomplete", "you have allowed "+allowedCall.String()
		}
		if !strings.Contains(out, cause[with]) {
			t.Errorf("want the cause %q in:\n%s", cause[with], out)
		}
	}
	if !taken && r.other != nil {
		return // it has no remedy, and a mere warning has changed the modes
	}
	if !taken && r.command == "" {
		if remedy := regexp.MustCompile(`bulkhead (mode shop/admin \w+)`).FindStringSubmatch(out); remedy != nil {
			s.command(remedy[1])
		}
		if taken, out = r.attempt(s, action, " --accept incomplete"); !taken {
			t.Fatalf("the step is still held back after its remedy:\n%s", out)
		}
	}

	for service, mode := range s.modes() {
		was, is := before[service] == policy.Enforce, mode == policy.Enforce
		if service == "shop/db" && was && !is && !r.lowers || service != "shop/db" && was != is && action != rollout.Close {
			t.Errorf("the mode of %s went from %s to %s", service, before[service], mode)
		}
	}
	s.expect(true, apiCall)
	if with == stoppedJob {
		delete(s.addrs, backupCall.client)
		s.start(backupCall.client)
		s.expect(true, backupCall)
	}
	if with == unusedCall {
		s.expect(true, allowedCall)
	}
}

func (r row) newScene(t *testing.T, with situation) *scene {
	s := newShop(t)
	s.lookedUp = map[string][]string{}
	text := nativePolicy("rules", r.spec)
	switch with {
	case follower:
		s.startFollower()
	case stoppedJob:
		s.start(backupCall.client)
		s.dial(backupCall)
		s.Index.Withdraw(backupCall.client, identity.SourceCNI)
	case carriedMode:
		text = strings.Replace(text, "metadata: {", fmt.Sprintf("metadata: {annotations: {%s: %s}, ", policy.WorkloadModeAnnotation, r.mode), 1)
	case seenLookup:
		s.lookUp("shop/db", seenName)
	case missingNode, unusedCall: // these follow the policy
	}

	if r.spec != "" {
		s.apply("", text)
	} else if with == carriedMode {
		s.apply("", strings.NewReplacer("learn", "alert", "spec: {", "spec: {isolate: false, "+selectsDB).Replace(text))
	}
	if with != carriedMode {
		s.command("mode shop/db " + r.mode + " --yes")
		s.command("mode shop/api " + r.mode + " --yes")
	}
	if with == unusedCall {
		s.command("allow shop/db staging/api 9000")
	}
	if r.earlier != "" {
		s.steps(r.earlier)
	}
	if r.prepare != nil {
		r.prepare(s)
	}

	if with == missingNode {
		s.Index.SetNodeInfo("elsewhere", &identity.NodeInfo{})
		s.start("far/away", func(w *identity.Workload) { w.Node, w.Local, w.Source = "elsewhere", false, identity.SourceKube })
	}
	return s
}

// startFollower starts shop/admin as a part of the application shop/db.
func (s *scene) startFollower() {
	s.start("shop/admin", func(w *identity.Workload) { w.Labels["app.kubernetes.io/name"] = "db" })
}

func (s *scene) modes() map[string]policy.Mode {
	out := map[string]policy.Mode{}
	for name := range s.addrs {
		service, err := identity.ParseService(name)
		s.check(err)
		out[name] = s.Desired.Snapshot().Modes.Of(service)
	}
	return out
}

// steps runs protect, and returns its steps and its output.
func (s *scene) steps(args string) ([]*rollout.Step, string) {
	s.t.Helper()
	if !strings.Contains(args, "--trial") {
		args += " --accept traffic,start"
	}
	out, err := s.execute("", strings.Fields("protect --yes -o json "+args))
	var report rollout.Report
	if json.Unmarshal([]byte(out), &report) != nil {
		s.t.Fatalf("protect %s: got %v and the output %q, want a report", args, err, out)
	}
	return report.Steps, out
}

// attempt makes the change of a row. A command runs on a terminal whose user declines every question.
func (r row) attempt(s *scene, action rollout.Action, more string) (taken bool, out string) {
	switch {
	case r.command != "":
		out, err := s.execute("n\n", strings.Fields(r.command))
		return err == nil, fmt.Sprint(out, err)
	case r.other != nil:
		return r.other(s)
	case action == rollout.Routes:
		return s.allowRoute()
	}
	steps, out := s.steps(r.args + more)
	return slices.ContainsFunc(steps, func(step *rollout.Step) bool { return step.Action == action && step.Taken() }), out
}

// allowRoute takes the step for a route from staging/api to shop/db. The command would need a cluster.
func (s *scene) allowRoute() (taken bool, out string) {
	ctx := s.t.Context()
	r := rollout.NewRun(rollout.Options{}, advisor{s.client})
	r.Facts, r.Report = &rollout.Facts{}, rollout.NewReport()
	route := api.Call{Connection: api.Connection{Client: "staging/api", Server: "shop/db", Protocol: "TCP", Port: 5432}}
	docs, _, err := r.Patch(ctx, &r.Report.Plan, api.PatchRequest{Calls: []api.Call{route}})
	s.check(err)

	step := &rollout.Step{Action: rollout.Routes, Change: rollout.Change{Docs: docs}}
	p, err := r.Preview(ctx, step)
	s.check(err)
	if held := r.Admit(ctx, step, p); len(held.Waits) > 0 {
		return false, fmt.Sprint(held.Waits)
	}
	_, err = s.client.Apply(ctx, step.Request())
	return err == nil, fmt.Sprint(err)
}

func TestFirstStepKeepsFollowerEnforced(t *testing.T) {
	s := newShop(t)
	s.startFollower()
	s.apply("", networkPolicy("admin", "podSelector: {matchLabels: {app: admin}}"))
	s.command("mode shop/db enforce")

	s.protect("", "--yes shop/db", "would also end the enforcement of shop/admin", "run: bulkhead mode shop/admin enforce", "!Done.")
	s.command("mode shop/admin enforce")
	s.protect("", "--yes shop/db", "Done.")
	if s.dial(call{"shop/api", "shop/admin", 80}) {
		t.Error("a call reaches shop/admin, want it blocked")
	}
}

func TestScriptIsOnlyWarnedOfFollower(t *testing.T) {
	s := rows["mode alert"].newScene(t, follower)
	out, err := s.execute("", strings.Fields("mode shop/db alert"))
	if err != nil || !strings.Contains(out, "end the enforcement of shop/admin") {
		t.Errorf("got %v and %q, want success with a warning", err, out)
	}
}
