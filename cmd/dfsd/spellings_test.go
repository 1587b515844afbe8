package main

import (
	"testing"

	"dfs/cmd/internal/cli/clitest"
)

func TestFlagsAndSettingsAcceptEverySpelling(t *testing.T) {
	clitest.Flags(t, rootCommand())
	clitest.Settings(t)
}

func TestHelpIsShort(t *testing.T) { clitest.Help(t, rootCommand()) }
