package meta

import (
	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/net/wire"
)

// ChargeUnlinkedFilesToQuota says which files without a name count for their quotas. Only a mount knows which of a
// file's bytes were written after its removal, and when it is closed. A file counts until then, or until it gets a
// name, or the session ends. The op skips files that have a name or are gone.
type ChargeUnlinkedFilesToQuota struct {
	Open   []OpenUnlinkedFile // at most NamelessMax
	Closed []Ino              // likewise
}

// OpenUnlinkedFile is a file without a name that a program writes to.
type OpenUnlinkedFile struct {
	Ino    Ino
	Exempt uint64 // the blocks that it had when it lost its name
}

// NamelessMax is the longest list in a ChargeUnlinkedFilesToQuota. It is part of the format.
const NamelessMax = 256

func (ChargeUnlinkedFilesToQuota) kind() *opDescriptor { return countNamelessOp }

var countNamelessOp = registerOp(opSpec[ChargeUnlinkedFilesToQuota]{
	number: 91, name: "count files without a name", level: level.Homes, OpTraits: upkeepTraits,
	sender: users, userMay: (*opApplier).mayCountNameless,
	fields: func(f *wire.FieldCodec, o *ChargeUnlinkedFilesToQuota) {
		wire.List(f, &o.Open, NamelessMax, func(g *OpenUnlinkedFile) {
			wire.Uints(f, &g.Ino)
			wire.Uints(f, &g.Exempt)
		})
		wire.List(f, &o.Closed, NamelessMax, func(ino *Ino) { wire.Uints(f, ino) })
	},
	apply: withoutResult((*opApplier).countNameless),
})

// unlinkedFileQuotaUsage is the stored record of an OpenUnlinkedFile.
type unlinkedFileQuotaUsage struct {
	session, exempt uint64
	counted         quotaUsage
}

func namelessKey(ino Ino) []byte { return appendUint64(keyPrefix('G'), uint64(ino)) }

func readNamelessUsage(r stateReader, ino Ino) (usage unlinkedFileQuotaUsage, found bool, err error) {
	b, found, err := r.Get(namelessKey(ino))
	if err != nil || !found {
		return usage, false, err
	}
	d := wire.NewReader(b)
	usage = unlinkedFileQuotaUsage{d.Uint(), d.Uint(), quotaUsage{tree: Ino(d.Uint()), blocks: int64(d.Uint())}}
	return usage, true, wrapCorrupt("file without a name", d.Done())
}

func (a *opApplier) countNameless(op ChargeUnlinkedFilesToQuota) error {
	for _, file := range op.Open {
		n, err := a.peekInode(file.Ino)
		if err != nil {
			return err
		}
		_, found, err := readNamelessUsage(a.tx, file.Ino)
		if err == nil && !found && n.Type == File && n.Nlink == 0 && n.Tree != 0 {
			err = a.saveNamelessUsage(&n, unlinkedFileQuotaUsage{session: a.proposal.Session, exempt: file.Exempt})
		}
		if err != nil {
			return err
		}
	}
	return a.closeNameless(a.proposal.Session, op.Closed)
}

// closeNameless ends the counting of those files for which a session has begun it.
func (a *opApplier) closeNameless(session uint64, files []Ino) error {
	for _, ino := range files {
		usage, found, err := readNamelessUsage(a.tx, ino)
		if err == nil && found && usage.session == session {
			err = a.dropNamelessUsage(ino, usage)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// endNameless follows the end of a session. Files beyond NamelessMax count until they are reaped.
func (a *opApplier) endNameless(session uint64) error {
	var files []Ino
	err := a.tx.Scan(keyPrefix('G'), nil, func(k, b []byte) bool {
		if wire.NewReader(b).Uint() == session {
			files = append(files, Ino(uint64At(k, 2)))
		}
		return len(files) < NamelessMax
	})
	if err != nil {
		return err
	}
	return a.closeNameless(session, files)
}

// recountNameless updates the count of a file that had no name before the op.
func (a *opApplier) recountNameless(n *loadedInode) error {
	usage, found, err := readNamelessUsage(a.tx, n.Ino)
	switch {
	case err != nil || !found:
		return err
	case n.gone || n.Nlink > 0:
		return a.dropNamelessUsage(n.Ino, usage)
	}
	return a.saveNamelessUsage(&n.Inode, usage)
}

func (a *opApplier) saveNamelessUsage(n *Inode, usage unlinkedFileQuotaUsage) error {
	current := quotaUsage{tree: n.Tree, blocks: int64(n.Blocks - min(n.Blocks, usage.exempt))}
	if err := a.moveUsage(usage.counted, current); err != nil || current == usage.counted {
		return err
	}
	return a.tx.Set(namelessKey(n.Ino), appendUints(nil, usage.session, usage.exempt, uint64(current.tree),
		uint64(current.blocks)))
}

func (a *opApplier) dropNamelessUsage(ino Ino, usage unlinkedFileQuotaUsage) error {
	if err := a.moveUsage(usage.counted, quotaUsage{}); err != nil {
		return err
	}
	return a.tx.Delete(namelessKey(ino))
}

// mayCountNameless permits the counting of the files that the sender may write to.
func (a *opApplier) mayCountNameless(op ChargeUnlinkedFilesToQuota) (bool, error) {
	for _, file := range op.Open {
		if ok, err := a.nonRootMay(file.Ino, acl.MayWrite); err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}
