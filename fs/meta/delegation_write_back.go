package meta

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// SetWriteBack sets the rule of a directory for write-back caching (commit=writeback). The rule holds in Dir and below
// it, down to the next directory with a rule or with commit=close. Unless it is for all users, it also ends at the
// first directory of another owner.
//
// Without On, Dir loses its rule. If a rule above would then hold in it, it gets a rule that switches write-back off.
//
// Errors: fault.NotExist, NotDir.
type SetWriteBack struct {
	Dir      Ino
	On       bool
	AllUsers bool // with On; only root may ask for it
}

func (SetWriteBack) kind() *opDescriptor { return setWriteBackOp }

var setWriteBackOp = registerOp(opSpec[SetWriteBack]{
	number:   194,
	name:     "set write-back caching",
	level:    level.Cooperation,
	OpTraits: upkeepTraits,
	sender:   users,
	userMay: func(a *opApplier, o SetWriteBack) (bool, error) {
		if o.AllUsers {
			return false, nil
		}
		return a.isOwnedByNonRoot(o.Dir)
	},
	touches: func(o SetWriteBack) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Dir}} },
	fields: func(f *wire.FieldCodec, o *SetWriteBack) {
		wire.Uints(f, &o.Dir)
		wire.Bools(f, &o.On, &o.AllUsers)
	},
	apply: withoutResult((*opApplier).setWriteBack),
})

// WriteBackRule is the stored rule of one directory. The values are part of the format.
type WriteBackRule uint64

const (
	NoWriteBackRule   WriteBackRule = iota
	WriteBackOff                    // rules above do not hold here
	WriteBackForOwner               // holds as far down as the directories have the same owner
	WriteBackForAll
)

// writeBackCountKey has the number of rules, so that a drive without any pays one read for WriteBackRoot.
var writeBackCountKey = []byte{tag, '#'}

func writeBackKey(dir Ino) []byte { return appendUint64(keyPrefix('+'), uint64(dir)) }

func readWriteBackCount(r stateReader) (uint64, error) {
	b, _, err := r.Get(writeBackCountKey)
	return uint64At(b, 0), err
}

func readWriteBackRule(r stateReader, dir Ino) (WriteBackRule, error) {
	b, _, err := r.Get(writeBackKey(dir))
	return WriteBackRule(uint64At(b, 0)), err
}

func (a *opApplier) setWriteBack(op SetWriteBack) error {
	if _, err := a.requireDir(op.Dir); err != nil {
		return err
	}

	a.change.NewWriteBackRule = true
	switch {
	case op.On && op.AllUsers:
		return a.setWriteBackRule(op.Dir, WriteBackForAll)
	case op.On:
		return a.setWriteBackRule(op.Dir, WriteBackForOwner)
	}

	if err := a.setWriteBackRule(op.Dir, NoWriteBackRule); err != nil {
		return err
	}
	above, err := writeBackRoot(a.tx, op.Dir)
	if err != nil || above == 0 {
		return err
	}
	return a.setWriteBackRule(op.Dir, WriteBackOff)
}

// setWriteBackRule replaces or removes the rule of a directory.
func (a *opApplier) setWriteBackRule(dir Ino, rule WriteBackRule) error {
	count, err := readWriteBackCount(a.tx)
	if err != nil || (count == 0 && rule == NoWriteBackRule) {
		return err
	}
	old, err := readWriteBackRule(a.tx, dir)
	if err != nil || old == rule {
		return err
	}

	if old == NoWriteBackRule {
		count++
	}
	if rule == NoWriteBackRule {
		count--
	}
	if err := a.setOrDeleteNumber(writeBackKey(dir), uint64(rule)); err != nil {
		return err
	}
	return a.setOrDeleteNumber(writeBackCountKey, count)
}

// setOrDeleteNumber stores n under key, or deletes the key if n is 0.
func (a *opApplier) setOrDeleteNumber(key []byte, n uint64) error {
	if n == 0 {
		return a.tx.Delete(key)
	}
	return a.tx.Set(key, appendUint64(nil, n))
}

// WriteBackRoot returns the directory whose rule permits write-back caching in dir: dir itself, or the nearest one
// above. It returns 0 if the default or commit=close applies, or if dir is not a directory of the live tree.
func (v *StateView) WriteBackRoot(dir Ino) (Ino, error) { return writeBackRoot(v.r, dir) }

// OwnWriteBackRule returns the rule that dir itself has.
func (v *StateView) OwnWriteBackRule(dir Ino) (WriteBackRule, error) {
	return readWriteBackRule(v.r, dir)
}

func writeBackRoot(r stateReader, dir Ino) (Ino, error) {
	if count, err := readWriteBackCount(r); err != nil || count == 0 {
		return 0, err
	}

	var owner uint32
	hasOneOwner := true
	for depth := range depthMax {
		n, found, err := getInode(r, dir)
		if err != nil || !found || n.Type != Dir || n.Nlink == 0 || n.Layout.CommitClose {
			return 0, err
		}
		if depth == 0 {
			owner = n.UID
		}
		hasOneOwner = hasOneOwner && n.UID == owner

		rule, err := readWriteBackRule(r, dir)
		switch {
		case err != nil || rule == WriteBackOff:
			return 0, err
		case rule == WriteBackForAll || (rule == WriteBackForOwner && hasOneOwner):
			return dir, nil
		case dir == Root:
			return 0, nil
		}
		dir = n.Parent
	}
	return 0, nil
}
