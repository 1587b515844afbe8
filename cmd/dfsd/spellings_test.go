package main

import (
	"testing"

	"dfs/cmd/internal/cli/clitest"
)

func TestEverySpelling(t *testing.T) {
	clitest.Flags(t, root())
	clitest.Settings(t)
}
