package folder

import (
	"syscall"
	"testing"

	"dfs/fs/synced"
)

func TestCopyWithoutACLGrantsNoExtraAccess(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022)) // copies get the modes of their sources, less the umask
	f := newPairFixture(t, "setfacl")
	f.sh("cd a; mkdir -m 700 dir; touch granted denied writer; chmod 600 granted")
	if f.sh("setfacl -m u:4242:rX a/dir a/granted || true") != "" {
		t.Skip("this file system has no ACLs")
	}
	f.sh("setfacl -m u:4242:- a/denied; setfacl -m u:4242:rw a/writer")

	f.syncExpecting(synced.Equal)
	f.syncExpecting(synced.Equal)
	f.requireOutput("cd b; stat -c %a dir granted denied writer", "700 600 600 644")
	f.requireOutput("cd a; stat -c %a dir granted denied writer", "750 640 644 664")
}
