package meta

import (
	"dfs/fs/acl"
	"dfs/net/wire"
)

// ChargeUnlinkedFilesToQuota makes open files without a name count for their quotas, or ends that. The mount must send
// it, because only the mount knows which bytes of a file were written after its removal, and when the file is closed.
//
// A charge ends when the file is closed, gets a name or is deleted, or when the session ends. The op skips files that
// have a name or are gone.
type ChargeUnlinkedFilesToQuota struct {
	Open   []OpenUnlinkedFile // files to charge; at most UnlinkedFilesMax
	Closed []Ino              // files whose charge ends; at most UnlinkedFilesMax
}

// OpenUnlinkedFile is a file without a name that a program writes to.
type OpenUnlinkedFile struct {
	Ino    Ino
	Exempt uint64 // the blocks that it had when it lost its name; they are not charged
}

// UnlinkedFilesMax is the longest list in a ChargeUnlinkedFilesToQuota. It is part of the format.
const UnlinkedFilesMax = 256

func (ChargeUnlinkedFilesToQuota) kind() *opDescriptor { return chargeUnlinkedFilesToQuotaOp }

var chargeUnlinkedFilesToQuotaOp = registerOp(opSpec[ChargeUnlinkedFilesToQuota]{
	number:   91,
	name:     "count files without a name",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay:  (*opApplier).mayChargeUnlinkedFiles,
	fields: func(f *wire.FieldCodec, o *ChargeUnlinkedFilesToQuota) {
		wire.List(f, &o.Open, UnlinkedFilesMax, func(file *OpenUnlinkedFile) {
			wire.Uints(f, &file.Ino)
			wire.Uints(f, &file.Exempt)
		})
		wire.List(f, &o.Closed, UnlinkedFilesMax, func(ino *Ino) { wire.Uints(f, ino) })
	},
	apply: withoutResult((*opApplier).chargeUnlinkedFilesToQuota),
})

// unlinkedCharge is the stored charge of an OpenUnlinkedFile.
type unlinkedCharge struct {
	session, exemptBlocks uint64
	chargedUsage          quotaUsage // what the file adds to its tree at present
}

func unlinkedChargeKey(ino Ino) []byte { return appendUint64(keyPrefix('G'), uint64(ino)) }

func readUnlinkedCharge(r stateReader, ino Ino) (charge unlinkedCharge, found bool, err error) {
	b, found, err := r.Get(unlinkedChargeKey(ino))
	if err != nil || !found {
		return charge, false, err
	}
	d := wire.NewReader(b)
	charge = unlinkedCharge{d.Uint(), d.Uint(), quotaUsage{tree: Ino(d.Uint()), blocks: int64(d.Uint())}}
	return charge, true, wrapCorrupt("file without a name", d.Done())
}

func (a *opApplier) chargeUnlinkedFilesToQuota(op ChargeUnlinkedFilesToQuota) error {
	for _, file := range op.Open {
		n, err := a.peekInode(file.Ino)
		if err != nil {
			return err
		}
		_, found, err := readUnlinkedCharge(a.tx, file.Ino)
		if err == nil && !found && n.Type == File && n.Nlink == 0 && n.Tree != 0 {
			err = a.saveUnlinkedCharge(&n, unlinkedCharge{
				session:      a.proposal.Session,
				exemptBlocks: file.Exempt,
			})
		}
		if err != nil {
			return err
		}
	}
	return a.unchargeUnlinkedFiles(a.proposal.Session, op.Closed)
}

// unchargeUnlinkedFiles ends the charges of the given files. It skips those that another session has charged.
func (a *opApplier) unchargeUnlinkedFiles(session uint64, files []Ino) error {
	for _, ino := range files {
		charge, found, err := readUnlinkedCharge(a.tx, ino)
		if err == nil && found && charge.session == session {
			err = a.dropUnlinkedCharge(ino, charge)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unchargeSessionFiles ends up to UnlinkedFilesMax charges of a session that has ended. Further files count until they
// are reaped.
func (a *opApplier) unchargeSessionFiles(session uint64) error {
	var files []Ino
	err := a.tx.Scan(keyPrefix('G'), nil, func(k, b []byte) bool {
		if wire.NewReader(b).Uint() == session {
			files = append(files, Ino(uint64At(k, 2)))
		}
		return len(files) < UnlinkedFilesMax
	})
	if err != nil {
		return err
	}
	return a.unchargeUnlinkedFiles(session, files)
}

// updateUnlinkedCharge updates or ends the charge of a file that had no name before the op, if it has one.
func (a *opApplier) updateUnlinkedCharge(n *loadedInode) error {
	charge, found, err := readUnlinkedCharge(a.tx, n.Ino)
	switch {
	case err != nil || !found:
		return err
	case n.deleted || n.Nlink > 0:
		return a.dropUnlinkedCharge(n.Ino, charge)
	}
	return a.saveUnlinkedCharge(&n.Inode, charge)
}

// saveUnlinkedCharge charges the present blocks of n, less the exempt ones, to its tree, and stores the charge.
func (a *opApplier) saveUnlinkedCharge(n *Inode, charge unlinkedCharge) error {
	current := quotaUsage{tree: n.Tree, blocks: int64(n.Blocks - min(n.Blocks, charge.exemptBlocks))}
	if err := a.moveUsage(charge.chargedUsage, current); err != nil || current == charge.chargedUsage {
		return err
	}
	value := appendUints(nil, charge.session, charge.exemptBlocks, uint64(current.tree), uint64(current.blocks))
	return a.tx.Set(unlinkedChargeKey(n.Ino), value)
}

func (a *opApplier) dropUnlinkedCharge(ino Ino, charge unlinkedCharge) error {
	if err := a.moveUsage(charge.chargedUsage, quotaUsage{}); err != nil {
		return err
	}
	return a.tx.Delete(unlinkedChargeKey(ino))
}

// mayChargeUnlinkedFiles reports whether a peer with the role User may propose op. It may charge only files that it may
// write to.
func (a *opApplier) mayChargeUnlinkedFiles(op ChargeUnlinkedFilesToQuota) (bool, error) {
	for _, file := range op.Open {
		if ok, err := a.nonRootMay(file.Ino, acl.MayWrite); err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}
