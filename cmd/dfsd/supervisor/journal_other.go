//go:build !linux

package supervisor

import (
	"io"

	"dfs/cmd/internal/cli"
)

func toJournal(io.Writer, cli.Env) bool { return false }
