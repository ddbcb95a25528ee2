package traffic

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// TestMain builds the programs that labs are made of, unless BULKHEAD_BIN names them, and checks
// that no goroutine outlives the tests.
func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer remove()
	code := m.Run()
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}
