package fstest

import (
	"os"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
)

// Drive is a file system without a cluster. Metadata and blocks are in memory.
type Drive struct {
	FS     *vfs.FS
	Meta   *metatest.Local
	Blocks *Blocks
}

// Me is the user who runs the tests; root on Windows. Me owns new drives and the files that Paths creates, so that a
// kernel lets the tests use them.
var Me = vfs.Caller{UID: uint32(max(os.Getuid(), 0)), GID: uint32(max(os.Getgid(), 0))}

// NewDrive returns an empty drive. It sets o.Session to the session of the metadata, and lowers the default of
// o.CloneMin, so that copies of small files share blocks, too.
func NewDrive(t testing.TB, o vfs.Options) *Drive {
	t.Helper()
	m, err := metatest.NewLocal(recent{mem.New()}, metatest.LocalOptions{UID: Me.UID, GID: Me.GID})
	if err != nil {
		t.Fatal(err)
	}
	b := NewBlocks()
	b.Peer = m.Peers()[0]
	o.Session = m.Session()
	if o.CloneMin == 0 {
		o.CloneMin = 64 << 10
	}
	return &Drive{FS: vfs.New(m, b, coherencetest.SingleMount{Store: m}, o), Meta: m, Blocks: b}
}

// recent is a store that drops old versions, as a daemon does. Those of a million changes would take over 10 GB.
type recent struct{ *mem.Store }

func (r recent) Begin(version uint64) kv.Txn {
	const kept = 4096
	if version > 0 && version%kept == 0 {
		r.SetFloor(version - kept)
	}
	return r.Store.Begin(version)
}
