package main

import (
	"testing"

	"dfs/cmd/internal/cli/clitest"
)

func TestEverySpelling(t *testing.T) {
	clitest.Flags(t, rootCommand())
	clitest.Settings(t)
}
