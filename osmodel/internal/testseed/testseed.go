// Package testseed gives the tests of the models their first seed. It follows the rules of package testenv, which the
// models may not import.
package testseed

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
)

// First returns the number in DFS_SEED, or 1. For "new", which is the default of long runs, it draws one and prints it.
func First() uint64 {
	text := os.Getenv("DFS_SEED")
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n
	}
	if text == "" && os.Getenv("DFS_SOAK") == "" {
		return 1
	}
	n := 1 + rand.Uint64N(1<<40)
	fmt.Printf("DFS_SEED=%d repeats the random choices of these tests\n", n)
	return n
}
