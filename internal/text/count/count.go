// Package count formats a number with a singular or plural noun.
package count

import "fmt"

// Of is "1 policy", "3 policies"; one and many may go on with what follows: "policy is", "policies are".
func Of[N int | uint | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
