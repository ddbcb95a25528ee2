package story

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestMain(m *testing.M) {
	flag.BoolVar(&verbose, "outputs", false, "add the output of each command to the transcripts")
	flag.Parse()

	if os.Geteuid() == 0 && !testing.Short() {
		bin, err := filepath.Abs(cmp.Or(os.Getenv("BULKHEAD_BIN"), "../../bin"))
		if err == nil {
			err = os.Setenv("BULKHEAD_BIN", bin)
		}
		if err == nil {
			err = enterSandbox()
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "prepare the stories:", err)
			os.Exit(1)
		}
	}
	m.Run()
}
