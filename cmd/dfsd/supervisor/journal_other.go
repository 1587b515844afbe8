//go:build !linux

package supervisor

import (
	"io"

	"dfs/cmd/internal/host/peerconf"
)

func isJournal(io.Writer, peerconf.EnvLookup) bool { return false }
