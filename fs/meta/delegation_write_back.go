package meta

import (
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// SetWriteBack sets the rule of a directory for write-back caching (commit=writeback). The rule holds in Dir and below
// it, down to the next directory with a rule or with commit=close. Unless Dir belongs to root, the rule also ends at
// the first directory of another owner. So users weaken the durability only of files that they could remove.
//
// Without On, Dir gets a rule that exempts it from the rules above, including later ones. The root only loses its rule.
// Below level.Level28, so does every directory whose parent has no write-back caching.
//
// Errors: fault.NotExist, NotDir.
type SetWriteBack struct {
	Dir Ino
	On  bool
}

func (SetWriteBack) kind() *opDescriptor { return setWriteBackOp }

var setWriteBackOp = registerOp(opSpec[SetWriteBack]{
	number:   194,
	name:     "set write-back caching",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay:  func(a *opApplier, o SetWriteBack) (bool, error) { return a.isOwnedByNonRoot(o.Dir) },
	touches:  func(o SetWriteBack) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Dir}} },
	fields: func(f *wire.FieldCodec, o *SetWriteBack) {
		wire.Uints(f, &o.Dir)
		wire.Bools(f, &o.On)
	},
	apply: withoutResult((*opApplier).setWriteBack),
})

// WriteBackRule is the stored rule of one directory. The values are part of the format.
type WriteBackRule uint64

const (
	NoWriteBackRule     WriteBackRule = iota
	countedWriteBackOff               // WriteBackOff as it is stored below level.Level28
	WriteBackOn
	WriteBackOff // rules above do not hold here
)

// isCounted reports whether writeBackCountKey counts the rule.
func (r WriteBackRule) isCounted() bool { return r == WriteBackOn || r == countedWriteBackOff }

// writeBackCountKey has the number of counted rules, so that a drive without write-back caching pays one read for
// WriteBackRoot.
var writeBackCountKey = []byte{tag, '#'}

func writeBackKey(dir Ino) []byte { return appendUint64(keyPrefix('+'), uint64(dir)) }

func readWriteBackCount(r stateReader) (uint64, error) {
	b, _, err := r.Get(writeBackCountKey)
	return uint64At(b, 0), err
}

func readStoredWriteBackRule(r stateReader, dir Ino) (WriteBackRule, error) {
	b, _, err := r.Get(writeBackKey(dir))
	return WriteBackRule(uint64At(b, 0)), err
}

// readWriteBackRule returns WriteBackOff for both stored forms of that rule.
func readWriteBackRule(r stateReader, dir Ino) (WriteBackRule, error) {
	rule, err := readStoredWriteBackRule(r, dir)
	if rule == countedWriteBackOff {
		rule = WriteBackOff
	}
	return rule, err
}

func (a *opApplier) setWriteBack(op SetWriteBack) error {
	dir, err := a.requireDir(op.Dir)
	if err != nil {
		return err
	}

	a.change.NewWriteBackRule = true
	if op.On {
		return a.setWriteBackRule(op.Dir, WriteBackOn)
	}

	formatLevel, err := state.NewView(a.tx).Level()
	if err != nil {
		return err
	}
	if formatLevel >= level.Level28 && op.Dir != Root {
		return a.setWriteBackRule(op.Dir, WriteBackOff)
	}

	inherits, err := parentHasWriteBack(a.tx, dir.Inode)
	if err != nil {
		return err
	}
	if inherits {
		return a.setWriteBackRule(op.Dir, countedWriteBackOff)
	}
	return a.setWriteBackRule(op.Dir, NoWriteBackRule)
}

// setWriteBackRule replaces or removes the rule of a directory.
func (a *opApplier) setWriteBackRule(dir Ino, rule WriteBackRule) error {
	old, err := readStoredWriteBackRule(a.tx, dir)
	if err != nil || old == rule {
		return err
	}
	count, err := readWriteBackCount(a.tx)
	if err != nil {
		return err
	}

	if old.isCounted() {
		count--
	}
	if rule.isCounted() {
		count++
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

// ConcernsWriteBack reports whether dir has write-back caching, or would have it without commit=close. Otherwise its
// layout alone says when changes are committed.
func (v *StateView) ConcernsWriteBack(dir Inode) (bool, error) {
	rule, err := readWriteBackRule(v.r, dir.Ino)
	if err != nil || rule != NoWriteBackRule {
		return rule == WriteBackOn, err
	}
	return parentHasWriteBack(v.r, dir)
}

func parentHasWriteBack(r stateReader, dir Inode) (bool, error) {
	if dir.Ino == Root {
		return false, nil
	}
	root, err := writeBackRoot(r, dir.Parent)
	return root != 0, err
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
		case rule == WriteBackOn && (hasOneOwner || n.UID == 0):
			return dir, nil
		case dir == Root:
			return 0, nil
		}
		dir = n.Parent
	}
	return 0, nil
}

// SelectBelow returns those of inos that are top, or have a name in its tree.
func (v *StateView) SelectBelow(top Ino, inos []Ino) (below []Ino, err error) {
	inTree := map[Ino]bool{Root: false}
	inTree[top] = true
	for _, ino := range inos {
		isBelow, err := v.isInTree(ino, inTree, 0)
		if err != nil {
			return nil, err
		}
		if isBelow {
			below = append(below, ino)
		}
	}
	return below, nil
}

// isInTree reports whether a name of ino leads up to a directory that is true in known. It adds its answers to known.
func (v *StateView) isInTree(ino Ino, known map[Ino]bool, depth int) (bool, error) {
	if answer, ok := known[ino]; ok || depth > depthMax {
		return answer, nil
	}
	n, found, err := getInode(v.r, ino)
	if err != nil || !found {
		return false, err
	}
	links, _, err := backlinks(v.r, &n)

	answer := false
	for i := 0; i < len(links) && !answer && err == nil; i++ {
		answer, err = v.isInTree(links[i].dir, known, depth+1)
	}
	known[ino] = answer
	return answer, err
}
