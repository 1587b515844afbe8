// Package plural writes numbers with words that agree with them.
package plural

import "fmt"

// Count returns n followed by one if n is 1, and by many otherwise. The words may include a verb, as in "extent is".
func Count[N int | int32 | int64 | uint32 | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
