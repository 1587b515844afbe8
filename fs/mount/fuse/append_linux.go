package fuse

import (
	"os"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
)

// If the daemon dies during an append, the handle fails for good, because a retry could double the bytes. The ledger
// must say exactly whether the program has got its reply. The daemon cannot note that afterwards: the program that it
// wakes often takes its processor. So the reply goes through sendfile(2), which advances an offset in the ledger.

// replyFiles has files in memory, each an *os.File. The garbage collector closes unused ones.
var replyFiles sync.Pool

// noteAppend records a request that appends, and returns nil for others.
func noteAppend(l *ledger.Ledger, req *requestBuffer) *ledger.Record {
	if requestAs[fuse.InHeader](req).Opcode != opWrite || isMappedWrite(req.request) ||
		requestAs[fuse.WriteIn](req).Flags&unix.O_APPEND == 0 {
		return nil
	}
	return l.Add(ledger.RecordContent{Kind: ledger.Append, ID: requestAs[fuse.WriteIn](req).Fh})
}

// sendCounted sends a reply, and reports whether it did. The kernel then has set the count of r to its length.
func sendCounted(device int, reply []byte, r *ledger.Record) bool {
	f, _ := replyFiles.Get().(*os.File)
	if f == nil {
		fd, err := unix.MemfdCreate("dfs-reply", unix.MFD_CLOEXEC)
		if err != nil {
			return false
		}
		f = os.NewFile(uintptr(fd), "dfs-reply")
	}

	defer replyFiles.Put(f)
	if _, err := f.WriteAt(reply, 0); err != nil {
		return false
	}
	n, _ := unix.Sendfile(device, int(f.Fd()), r.CountForKernel(), len(reply))
	return n == len(reply)
}
