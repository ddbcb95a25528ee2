package story

import (
	"fmt"
	"testing"
)

func policyText(name, direction string) string {
	return fmt.Sprintf("metadata: {namespace: shop, name: %s}\nspec: {policyTypes: [%s]}\n", name, direction)
}

func specsOf(texts ...string) policySpecs {
	specs := policySpecs{}
	for _, text := range texts {
		specs.add(text, false)
	}
	return specs
}

func TestTerminalIsComparedWithScript(t *testing.T) {
	chart, web, db := policyText("chart", "Ingress"), policyText("web", "Egress"), policyText("db", "Ingress")
	script := &command{output: output{Steps: []protectStep{{Action: "alert", Services: []string{"shop/web", "shop/db"}, Policies: web + "---\n" + db}}}}
	modes := func(web, db string) matrix {
		return shopMatrix(nil, map[string]string{"shop/web": web, "shop/db": db})
	}

	for _, c := range []struct {
		name     string
		policies policySpecs
		after    matrix
		want     string
	}{
		{"the same steps", specsOf(chart, web, db), modes("alert", "alert"), ""},
		{"a policy less", specsOf(chart, web), modes("alert", "alert"), "terminal-omits-policy"},
		{"other rules", specsOf(chart, web, policyText("db", "Egress")), modes("alert", "alert"), "terminal-omits-policy"},
		{"a policy more", specsOf(chart, web, db, policyText("api", "Egress")), modes("alert", "alert"), "terminal-adds-policy"},
		{"an edit more", specsOf(policyText("chart", "Egress"), web, db), modes("alert", "alert"), "terminal-adds-policy"},
		{"a mode less", specsOf(chart, web, db), modes("alert", "learn"), "terminal-mode"},
		{"a step more", specsOf(chart, web, db), modes("alert", "enforce"), "terminal-mode"},
	} {
		both := &twoWays{script: script, before: specsOf(chart), after: c.policies}
		run := &turn{before: modes("learn", "learn"), after: c.after}
		if got := brokenCheck(newShopPlayer("cni"), func(k *checker) { k.takesScriptsSteps(run, both) }); got != c.want {
			t.Errorf("%s: got the broken check %q, want %q", c.name, got, c.want)
		}
	}
}

func TestTypedAnswersAreKept(t *testing.T) {
	const id = "wide:shop/db"
	for _, c := range []struct {
		screen string
		next   []question
		want   string
	}{
		{"Done.", []question{{ID: id, Answer: "narrow"}, {ID: "wide:shop/web"}}, ""},
		{"Done.", []question{{ID: id}}, "asks-again"},
		{"Next: bulkhead protect --answer wide:shop/db=narrow", nil, "asks-for-flag"},
	} {
		run, next := &turn{command: &command{stdout: c.screen}}, &command{output: output{Questions: c.next}}
		if got := brokenCheck(newShopPlayer("cni"), func(k *checker) { k.keepsAnswers(run, []string{id}, next) }); got != c.want {
			t.Errorf("%q, then %v: got the broken check %q, want %q", c.screen, c.next, got, c.want)
		}
	}
}

func TestNoRunEnforcesWhatItTries(t *testing.T) {
	step := func(action, service string) protectStep {
		return protectStep{Action: action, Services: []string{service}}
	}
	for _, c := range []struct {
		steps []protectStep
		want  string
	}{
		{[]protectStep{step("alert", "shop/web"), step("enforce", "shop/db")}, ""},
		{[]protectStep{step("alert", "shop/db"), step("enforce", "shop/db")}, "enforces-untried"},
		{[]protectStep{step("shadow", "shop/db"), step("promote", "shop/db")}, "enforces-untried"},
		{[]protectStep{step("enforce", "shop/db"), step("try-narrow", "shop/db")}, "enforces-untried"},
	} {
		if got := brokenCheck(newShopPlayer("cni"), func(k *checker) { k.triesBeforeEnforcing(&turn{}, c.steps) }); got != c.want {
			t.Errorf("%v: got the broken check %q, want %q", c.steps, got, c.want)
		}
	}
}
