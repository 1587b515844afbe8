//go:build !linux

package runner

import (
	"os"

	"dfs/net/fault"
)

var errTerminal = fault.New("terminal", fault.Unsupported, "only peers on Linux have terminals for tasks")

func openTerminal(TerminalSize) (master, childEnd *os.File, err error) { return nil, nil, errTerminal }

func resizeTerminal(*os.File, TerminalSize) error { return errTerminal }
