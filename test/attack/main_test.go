package attack

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// TestMain builds the programs that labs are made of, unless BULKHEAD_BIN names them, and takes the
// shared labs down. The same binary is the program that the attacker runs, see [runSender].
func TestMain(m *testing.M) {
	if os.Getenv(senderEnv) != "" {
		os.Exit(runSender(os.Stdin, os.Stdout))
	}
	if file := os.Getenv(daemonEnv); file != "" {
		os.Exit(runDaemon(file))
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer remove()
	// Tricks that are tried while the daemon restarts are all tried at a time: they share its ends.
	flag.Parse()
	if err := flag.Set("test.parallel", "256"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	errs := []error{closeArenas()}
	if code == 0 {
		errs = append(errs, goleak.Find())
	}
	for _, err := range errs {
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	printTable(os.Stdout)
	return code
}
