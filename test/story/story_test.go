package story

import (
	"go/build"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTextRoundTrip(t *testing.T) {
	want := story{"compose", "cos", []string{"ipv6", "unguarded"}, []string{"deploy shop/web tier=front", "bulkhead undo"}}
	got, err := parseStory("# a comment\n" + want.String())
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestMistakesInStories(t *testing.T) {
	const start = "platform cni\ndeploy blog/web\ndeploy blog/db\n"
	for text, want := range map[string]string{
		"deploy blog/web":                           "no platform",
		"platform mainframe":                        `line 1: unknown platform "mainframe"; use one of: cni, compose`,
		"platform cni\nnetwork token-ring":          `line 2: unknown network option "token-ring"; use one of: dual-stack`,
		"platform cni\nkernel hurd":                 `line 2: unknown kernel "hurd"; use one of: debian-12`,
		"platform kubernetes\ndeploy blog/web":      `unknown namespace "blog"; use one of: shop, ops, tmp`,
		"platform team\nfinish blog keep":           `unknown namespace "blog"`,
		start + "allow blog/web blog/db 8080":       "\n  bulkhead ARGUMENTS…\n",
		start + "calls blog/web blog/db":            "line 4: got 2 arguments, want: calls CLIENT SERVER PORT",
		start + "calls blog/web blog/db 3306":       `line 4: the matrix has no call "blog/web blog/db 3306"; it has: blog/web blog/db 8080`,
		start + "calls blog/web blog/bd 8080":       `line 4: no step deploys "blog/bd"`,
		start + "emergency restart blog/cache":      `line 4: restart SERVICE: no step deploys "blog/cache"`,
		start + "policy deny-all blog 1":            `unknown kind of policy "deny-all"; use one of: default-deny`,
		start + "deploy blog/job jobs":              `unknown option "jobs"`,
		start + "deploy blog/job job=no":            `unknown option "job=no"`,
		start + "deploy blog/job host=3":            `unknown argument "3"; use one of: 1, 2`,
		start + "deploy blog/x shares=blog/y":       `no step deploys "blog/y"`,
		start + "release blog/web renamed":          `unknown change "renamed"; use one of: rename, resolver`,
		start + "release blog/web blog/db hook=pre": `unknown phase "pre"; use one of: pre-upgrade`,
		start + "restart-daemon now":                `unknown argument "now"; use one of: stop, kill`,
	} {
		if _, err := parseStory(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	want := story{"cni", "", []string{"unguarded"}, []string{"bulkhead c", "bulkhead h", "bulkhead k"}}
	fake := func(s story) result {
		r := result{story: s}
		switch causes := filter(s.steps, func(step string) bool { return slices.Contains(want.steps, step) }); {
		case len(causes) == len(want.steps) && slices.Contains(s.network, "unguarded"):
			r.failure = &failure{law: 7, check: "passes"}
		case len(causes) > 0:
			r.failure = &failure{law: 5, check: "another fault"}
		}
		return r
	}

	long := story{"cni", "flatcar", []string{"ipv6", "unguarded"}, []string{"deploy shop/web", "restart shop/web"}}
	for _, letter := range "abcdefghijklm" {
		long.steps = append(long.steps, "bulkhead "+string(letter))
	}
	if got := shrink(fake(long), time.Now().Add(time.Hour), fake).story; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A test that shared code with the product would share its faults.
func TestImportsNothingThatDecides(t *testing.T) {
	p, err := build.ImportDir(".", 0)
	if err != nil {
		t.Fatal(err)
	}
	allowed := []string{
		"internal/kernel/netns", "internal/lab/bpfpath", "internal/testkit/dockertest", "internal/testkit/podexec",
		"internal/testkit/kernelprofile",
		"identity", // it has the protocols of bpfpath
	}
	for _, path := range p.Imports {
		if own, ok := strings.CutPrefix(path, "github.com/bulkhead-firewall/bulkhead/"); ok && !slices.Contains(allowed, own) {
			t.Errorf("got an import of %s, want only the programs and their JSON", own)
		}
	}
}
