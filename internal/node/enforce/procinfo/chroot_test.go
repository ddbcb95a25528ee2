package procinfo

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// jailVariable makes the test's binary stand for a server that enters a chroot, as Postfix and HAProxy do.
const jailVariable = "BULKHEAD_TEST_JAIL"

func init() {
	if jail := os.Getenv(jailVariable); jail != "" {
		if syscall.Chroot(jail) != nil {
			os.Exit(1)
		}
		fmt.Println(os.Getpid())
		time.Sleep(time.Minute)
		os.Exit(0)
	}
}

// overlayScript enters an overlay whose image has the program /server. It runs $2, starts the server, runs $3, and prints
// the server's ID. The pauses separate the times of files, which are coarse. $shared is a copy of the program on the host.
const overlayScript = `cd "$0"
mkdir -p image/jail image/old image/usr upper work root
cp "$1" image/server
export shared="/old$0/shared"
ln -s usr/bin usr/lib usr/lib64 image
sleep 0.05
mkdir upper/container
mount --make-rprivate /
mount -t overlay overlay -o "lowerdir=$0/image,upperdir=$0/upper/container,workdir=$0/work" root
mount --rbind -o ro /usr root/usr
cd root
pivot_root . old
exec sh -ec "sleep 0.1; $2; ` + jailVariable + `=/jail /server | { read pid; $3; echo \$pid; cat; }"`

func TestServerInChroot(t *testing.T) {
	roottest.Need(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, before, after, want string }{
		{"unchanged", ":", ":", ""},
		{"with another owner", "chown 1:1 /server", ":", ""},
		{"upgraded while it runs", ":", "echo >/new; mv /new /server", ""},
		{"upgraded on the host", "mount -n --bind $shared /server", "echo >$shared.new; mv $shared.new $shared", ""},
		{"dropped", "cp /server /new; mv /new /server", ":", program.Written},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := exec.Command("cp", self, dir+"/shared").Run(); err != nil { // before the container's first process
				t.Fatal(err)
			}
			cmd := exec.Command("sh", "-ec", overlayScript, dir, self, c.before, c.after)
			cmd.Env = []string{"PATH=/usr/sbin:/usr/bin"}
			cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS, Setpgid: true}
			cmd.Stderr = os.Stderr
			out, err := cmd.StdoutPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _, _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL), cmd.Wait() }()

			var server int
			if _, err := fmt.Fscan(out, &server); err != nil {
				t.Fatal(err)
			}
			if got := notInImage(server, []int{cmd.Process.Pid, server}, threadTime()+time.Minute); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
