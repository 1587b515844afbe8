package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// SetQuota changes the limits of a directory. With NoLimit for both, the directory has no quota. The op counts the
// usage of a small directory at once, and leaves the rest to CountQuotaTrees.
//
// Errors: fault.NotExist, NotDir, Invalid.
type SetQuota struct {
	Dir                Ino
	MaxBytes, MaxFiles int64 // or NoLimit, or SameLimit
}

func (SetQuota) kind() *opDescriptor { return setQuotaOp }

var setQuotaOp = registerOp(opSpec[SetQuota]{
	number:   80,
	name:     "set a quota",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *SetQuota) {
		wire.Uints(f, &o.Dir)
		wire.Ints(f, &o.MaxBytes, &o.MaxFiles)
	},
	apply: withoutResult((*opApplier).setQuota),
})

func (a *opApplier) setQuota(op SetQuota) error {
	if op.MaxBytes < SameLimit || op.MaxFiles < SameLimit {
		return fault.New("set a quota", fault.Invalid, "%d bytes and %d files", op.MaxBytes, op.MaxFiles)
	}

	dir, err := a.requireDir(op.Dir)
	if err != nil {
		return err
	}
	t, err := a.loadTree(dir.Ino)
	if err != nil {
		return err
	}

	a.resultInode = dir
	if op.MaxBytes != SameLimit {
		t.maxBytes = op.MaxBytes
	}
	if op.MaxFiles != SameLimit {
		t.maxFiles = op.MaxFiles
	}

	// Unless the quota begins or ends, all inodes stay in their trees.
	if t.hasLimit() == t.beforeOp.hasLimit() {
		return nil
	}

	newTree := dir.Ino
	if !t.hasLimit() {
		newTree, err = a.parentQuotaTree(dir)
	} else {
		err = a.nestInParentTree(dir)
	}
	if err == nil {
		err = a.setQuotaTree(dir, newTree)
	}
	if err != nil {
		return err
	}

	return a.countQuotaTrees(CountQuotaTrees{Dirs: []Ino{dir.Ino}})
}
