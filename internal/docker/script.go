package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// invocation is how a script calls bulkhead-cni.
type invocation struct {
	program  string
	dataRoot string
	config   *cni.Config
}

// probeEnv makes a script print the variable's value when Docker's runtime is asked for its version.
const probeEnv = "BULKHEAD_PROBE"

// callBlock is everything in a script that refers to bulkhead-cni. BULKHEAD_CALLED keeps the wrapper from repeating a
// call of the registered script.
const callBlock = `if [ -x {program} ] && [ -z "$BULKHEAD_CALLED" ]; then
  case " $* " in
  *{docker}*" start "*)
    export BULKHEAD_CALLED=1
    {call} {runtime} "$@" </dev/null
    case $? in
    0) ;;
    1) exit 1 ;;
    3) exit 0 ;; # it was killed, and Docker restarts it
    *) {crashed} ;;
    esac ;;
  *{docker}*" delete "*)
    export BULKHEAD_CALLED=1
    {call} {runtime} "$@" </dev/null ;;
  *{docker}*" --version "*) [ -z "$` + probeEnv + `" ] || echo "$` + probeEnv + `" ;;
  esac
fi
`

// refuseAfterCrash applies the failure policy closed. Releases before v0.4.0 exit with 2, as a crashed Go program does,
// but they lack the command and print their help. The last argument is the container's ID, which names the note for
// [StartRefused].
const refuseAfterCrash = `# bulkhead-cni crashed, unless it is a release without this command.
      if grep -q docker-runtime {program} || ! {program} help >/dev/null 2>&1; then
        for arg; do shift; [ "$arg" != start ] || arg=kill; set -- "$@" "$arg"; done
        {runtime} "$@" KILL
        umask 022
        mkdir -p -m 700 {refused} && touch {refused}/"$arg"
        exit 1
      fi`

var (
	// programLine matches the path of bulkhead-cni, unless it needs quotes.
	programLine = regexp.MustCompile(`(?m)^if \[ -x (/\S+) \]`)
	// wrapBlock matches callBlock, also that of v0.4.0.
	wrapBlock = regexp.MustCompile(`(?ms)^if \[ -x .*^fi\n`)
)

// text returns the end of a script. runtime is the shell text that runs the real runtime, and docker is a part of the
// arguments that only Docker's calls have.
func (c invocation) text(runtime, docker string) string {
	policy := "closed"
	crashed := refuseAfterCrash
	if c.config.Open {
		policy = "open"
		crashed = ":" // the shell's command that does nothing
	}
	command := shellWords(c.program, "docker-runtime",
		"--socket", c.config.Socket, "--failure-policy", policy, "--data-root", c.dataRoot, "--")
	if dir := c.config.GraceDir; dir != "" {
		command = downtime.GraceEnv + "=" + quote.Script(dir) + " " + command
	}
	// {crashed} is filled in first, because its text has placeholders too.
	template := strings.Replace(callBlock, "{crashed}", crashed, 1) + "exec {runtime} \"$@\"\n"
	return strings.NewReplacer(
		"{program}", quote.Script(c.program),
		"{call}", command,
		"{refused}", quote.Script(refusedDir(c.config.Socket)),
		"{docker}", quote.Script(docker),
		"{runtime}", runtime,
	).Replace(template)
}

func shellWords(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = quote.Script(w)
	}
	return strings.Join(quoted, " ")
}

// checkScript returns an error unless a script calls a bulkhead-cni that exists.
func checkScript(path string) error {
	text, err := readFile(path, maxScript)
	if err != nil {
		return err
	}
	if !wrapBlock.Match(text) {
		return fmt.Errorf("%s does not call bulkhead-cni", path)
	}
	if m := programLine.FindSubmatch(text); m != nil {
		_, err = os.Stat(string(m[1]))
	}
	return err
}

// armed reports whether a script has the call of bulkhead-cni.
func armed(path string) bool {
	text, _ := readFile(path, maxScript) // a missing file has none
	return wrapBlock.Match(text)
}

// hasText reports whether a script is up to date.
func hasText(path string, text []byte) bool {
	current, _ := readFile(path, maxScript) // a missing file differs
	return bytes.Equal(current, text)
}

// errCannotRun means that a script could not be executed, or did not find the real runtime.
var errCannotRun = errors.New("it cannot run Docker's runtime")

// writeScript replaces a script after it has run the new one with the given PATH.
func writeScript(ctx context.Context, path string, text []byte, searchPath string) error {
	runs := func(file string) error {
		if out, err := runVersion(ctx, []string{file}, "PATH="+searchPath); err != nil {
			return fmt.Errorf("%w: %w %s", errCannotRun, err, bytes.TrimSpace(out))
		}
		return nil
	}
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = atomicfile.Options{Check: runs}.Write(path, text, 0o755)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// runVersion asks a runtime for its version, as dockerd does. The shell finds the program in the PATH of env.
func runVersion(ctx context.Context, command []string, env ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, runtimeWait)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", `exec "$@" --version`, "sh"}, command...)...)
	cmd.Env = env
	cmd.WaitDelay = killWait
	return cmd.CombinedOutput()
}

// disarm leaves a script that only calls the real runtime. A missing script is no error.
func disarm(path string) error {
	text, err := readFile(path, maxScript)
	if err != nil || !wrapBlock.Match(text) {
		return nil
	}
	return atomicfile.Write(path, wrapBlock.ReplaceAll(text, nil), 0o755)
}
