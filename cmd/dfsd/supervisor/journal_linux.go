package supervisor

import (
	"fmt"
	"io"
	"os"
	"syscall"

	"dfs/cmd/internal/host/peerconf"
)

// isJournal reports whether out is the journal of systemd, which names it in the environment of services.
func isJournal(out io.Writer, env peerconf.EnvLookup) bool {
	journal, _ := env("JOURNAL_STREAM")
	f, ok := out.(*os.File)
	if !ok || journal == "" {
		return false
	}
	st, err := f.Stat()
	if err != nil {
		return false
	}
	sys, ok := st.Sys().(*syscall.Stat_t)
	return ok && journal == fmt.Sprintf("%d:%d", sys.Dev, sys.Ino)
}
