package netpol

import (
	"fmt"
	"os"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// TestMain builds the programs that labs are made of, unless BULKHEAD_BIN names them.
func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer remove()
	return m.Run()
}
