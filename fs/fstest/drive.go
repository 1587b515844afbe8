package fstest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
)

// Drive is the daemon's file system without a cluster: it has delegations, a journal, a ledger and the newest level.
// Metadata and blocks are in memory. Queued ops reach Meta in the background, but FS.Run is left to the test. So are
// Options.Inline and Options.Carrier, with which small writes would not reach the hooks of Blocks.
type Drive struct {
	FS     *vfs.FS
	Meta   *metatest.Local
	Blocks *Blocks

	t      testing.TB
	mounts mountTable
}

// CurrentUser is the user who runs the tests; root on Windows. It owns new drives and the files that Paths creates, so
// that a kernel lets the tests use them.
var CurrentUser = vfs.Caller{UID: uint32(max(os.Getuid(), 0)), GID: uint32(max(os.Getgid(), 0))}

// LostFound is the directory into which the late bytes of CurrentUser's files are rescued.
var LostFound = fmt.Sprint("lost+found-", CurrentUser.UID)

// NewDrive returns an empty drive. It sets opts.Session to the session of the metadata, and lowers the default of
// opts.CloneMin, so that copies of small files share blocks, too.
func NewDrive(t testing.TB, opts vfs.Options) *Drive {
	t.Helper()
	m, err := metatest.NewLocal(pruningStore{mem.New()},
		metatest.LocalOptions{Peers: 2, UID: CurrentUser.UID, GID: CurrentUser.GID})
	d := &Drive{Meta: m, Blocks: NewBlocks(), t: t}
	d.must(err)
	m.Machine().Subscribe(&d.mounts)
	opts.CloneMin = cmp.Or(opts.CloneMin, 64<<10)
	d.FS = d.mount(localLog{Store: m, local: m}, d.Blocks, coherencetest.SingleMount{Store: m}, opts)
	return d
}

// Join returns a mount of the second machine, with a session of its own. The two recall each other's delegations.
func (d *Drive) Join(opts vfs.Options) *vfs.FS {
	d.t.Helper()
	m, err := d.Meta.Join(d.Meta.Index()+100, 1)
	d.must(err)
	return d.mount(localLog{Store: m, local: m}, d.Blocks, coherencetest.SingleMount{Store: m}, opts)
}

// Remount replaces FS, and returns the new one. It runs on a test's stand-ins, which wrap Meta and Blocks. The old one
// must not be used any more.
func (d *Drive) Remount(s meta.Store, b vfs.BlockPool, c vfs.Coherence, opts vfs.Options) *vfs.FS {
	d.t.Helper()
	ctx := context.Background()
	session := d.Meta.Session()
	d.FS.FlushAll(ctx)
	old, _ := d.mounts.Load(session)
	old.(*sessionMount).stop()
	_, err := d.Meta.Apply(ctx, meta.EndDelegation{Session: session})
	d.must(err)
	d.must(old.(*sessionMount).delegations.EndJournal(ctx))
	d.FS = d.mount(localLog{Store: s, local: d.Meta}, b, c, opts)
	return d.FS
}

// NewPlainFS returns a further file system on Meta and Blocks. Like that of a visit, it has no delegated directories
// and no journal, so it queues no ops. By default it shares the session of FS, and therefore recalls nothing from it.
func (d *Drive) NewPlainFS(opts vfs.Options) *vfs.FS {
	return d.NewPlainFSOn(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta}, opts)
}

// NewPlainFSOn is like NewPlainFS, but runs on a test's stand-ins, which see every op.
func (d *Drive) NewPlainFSOn(s meta.Store, b vfs.BlockPool, c vfs.Coherence, opts vfs.Options) *vfs.FS {
	opts.Session = cmp.Or(opts.Session, d.Meta.Session())
	if opts.Recall == nil {
		opts.Recall = d.mounts.recall
	}
	return NewFS(d.Meta.Machine(), s, b, c, opts)
}

func (d *Drive) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// pruningStore is a store that drops old versions, as a daemon does. Those of a million changes would take over 10 GB.
type pruningStore struct{ *mem.Store }

func (s pruningStore) Begin(version uint64) kv.Txn {
	const kept = 4096
	if version > 0 && version%kept == 0 {
		s.SetFloor(version - kept)
	}
	return s.Store.Begin(version)
}
