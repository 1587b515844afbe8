//go:build !linux

package supervisor

import (
	"io"

	"dfs/cmd/internal/peerconf"
)

func toJournal(io.Writer, peerconf.EnvLookup) bool { return false }
