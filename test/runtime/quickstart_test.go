package runtime

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestComposeQuickStart runs the console blocks of the Compose quick start twice, and compares their output. The node's
// own daemon takes the place of the package, and docker-compose that of "docker compose".
func TestComposeQuickStart(t *testing.T) {
	t.Parallel()
	needs(t, "docker-compose")
	page, err := os.ReadFile("../../docs/guides/quickstart-compose.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```console\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) == 0 {
		t.Fatal("the quick start has no console block")
	}
	d := newDocker(t)
	d.learnByDefault()
	d.useDefaultPaths()
	d.plugin("install")
	d.docker("tag", "bb:1", "busybox:1.37")

	for range 2 {
		for _, block := range blocks {
			d.followBlock(block[1])
		}
	}
}

// followBlock runs the commands of a console block. All must work the first time, except that alerts arrive asynchronously.
func (d *docker) followBlock(block string) {
	d.t.Helper()
	for _, step := range strings.Split("\n"+block, "\n$ ")[1:] {
		command, want, _ := strings.Cut(strings.TrimSuffix(step, "\n")+"\n", "\n")
		if strings.HasPrefix(command, "bulkhead alerts") {
			d.eventually("the documented output", func() error { return d.typeInSample(command, want) })
		} else if err := d.typeInSample(command, want); err != nil {
			d.t.Fatalf("%v\n%s", err, d.logs())
		}
	}
}

// learnByDefault restarts the daemon in the default mode of the packages.
func (n *node) learnByDefault() {
	n.t.Helper()
	config, err := os.ReadFile(n.path("bulkheadd.yaml"))
	if err != nil {
		n.t.Fatal(err)
	}
	n.stopDaemon()
	n.write("bulkheadd.yaml", strings.Replace(string(config), "defaultMode: enforce\n", "", 1))
	n.startDaemon()
}

// typeInSample runs a command in the sample's directory, and returns an error unless it prints want.
func (d *docker) typeInSample(command, want string) error {
	dir, err := filepath.Abs("../../examples/quickstart")
	if err != nil {
		return err
	}
	script := strings.Replace(command, "docker compose", "docker-compose", 1)
	if strings.Contains(want, "Plan: write") {
		script += "; test $? = 4" // steps remain
	}
	if strings.HasPrefix(command, "bulkhead explain") {
		script += "; test $? = 3" // the call is denied
	}
	out, exit := d.try("env", "PATH="+programsDir(d.t)+":"+os.Getenv("PATH"), "BULKHEAD_SOCKET="+d.path("api.sock"),
		"DOCKER_HOST=unix://"+d.path("docker.sock"), "sh", "-c", `cd "$0" && `+script, dir)
	if out != "" {
		out += "\n"
	}
	if exit != nil || !outputPattern(want).MatchString(out) {
		return fmt.Errorf("$ %s\n%s\nexit: %v; want\n%s", command, out, exit, want)
	}
	d.t.Logf("$ %s\n%s", command, out)
	return nil
}

// outputPattern matches documented output. Spacing, counters, ages and generations may differ. A line "…" stands for
// any lines, and "…" within a line for any text.
func outputPattern(want string) *regexp.Regexp {
	pattern := regexp.QuoteMeta(want)
	for _, r := range [][2]string{
		{`\b(x|last |undo |generation )[0-9]+`, `${1}[0-9]+`},
		{`(?m)^…\n`, `(?:.*\n)*`},
		{`…`, `.*`},
		{` +`, ` +`},
	} {
		pattern = regexp.MustCompile(r[0]).ReplaceAllString(pattern, r[1])
	}
	return regexp.MustCompile(`\A` + pattern + `\z`)
}
