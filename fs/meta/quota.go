package meta

import (
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// A directory with a quota is the top of a quota tree. The tree's number is the inode number of that directory, and
// Inode.Tree says for which tree an inode counts. Each tree has one key with its limits, its usage and the tree around
// it. The usage includes the trees inside.
//
// Ops do not update the usage themselves: opApplier.updateQuotaUsage compares each inode before and after the op.
// quota_trees.go keeps the tree numbers right.

// Special values of a limit.
const (
	NoLimit   = -1
	SameLimit = -2 // in SetQuota: the limit stays
)

// Quota is the limits of a directory, and the usage of all inodes below it that have a name. Bytes includes
// the files of ChargeUnlinkedFilesToQuota.
type Quota struct {
	Dir                Ino
	Bytes, Files       int64 // Bytes counts blocks, like Inode.Blocks; Files counts inodes of all types
	MaxBytes, MaxFiles int64 // or NoLimit
}

// quotaUsage is the part of a tree's usage that one inode or inner tree has.
type quotaUsage struct {
	tree          Ino
	blocks, files int64
}

// usage returns what l adds to its tree. An inode without a name adds nothing.
func (l *loadedInode) usage() quotaUsage {
	if l.deleted || l.Nlink == 0 || l.Tree == 0 {
		return quotaUsage{}
	}
	return quotaUsage{l.Tree, int64(l.Blocks), 1}
}

// quotaTree is the stored state of a tree. After the removal of its quota, it stays until no inode counts for it.
type quotaTree struct {
	parent             Ino   // the tree around it; 0: none
	blocks, files      int64 // the usage, including the top directory itself
	maxBytes, maxFiles int64
}

func (t *quotaTree) hasLimit() bool { return t.maxBytes != NoLimit || t.maxFiles != NoLimit }

func (t *quotaTree) quota(dir Ino) Quota {
	return Quota{Dir: dir, Bytes: t.blocks * 512, Files: t.files - 1, MaxBytes: t.maxBytes, MaxFiles: t.maxFiles}
}

var unlimitedTree = quotaTree{maxBytes: NoLimit, maxFiles: NoLimit}

func treeKey(dir Ino) []byte { return appendUint64(keyPrefix('Q'), uint64(dir)) }

func (t *quotaTree) fields(f *wire.FieldCodec) {
	wire.Uints(f, &t.parent)
	wire.Ints(f, &t.blocks, &t.files, &t.maxBytes, &t.maxFiles)
}

func (t *quotaTree) encode() []byte { return wire.AppendFields(make([]byte, 0, 32), t.fields) }

func decodeTree(b []byte) (t quotaTree, err error) {
	err = wire.ReadFields(b, t.fields)
	return t, wrapCorrupt("quota", err)
}

// readTree returns the tree of dir. If none is stored, it returns an empty tree without limits.
func readTree(r stateReader, dir Ino) (quotaTree, error) {
	b, ok, err := r.Get(treeKey(dir))
	if err != nil || !ok {
		return unlimitedTree, err
	}
	return decodeTree(b)
}

var errTreeLoop = fault.New("quota", fault.Corrupt, "a tree lies inside itself")

// loadedQuotaTree is a tree that an op uses.
type loadedQuotaTree struct {
	quotaTree
	dir      Ino
	beforeOp quotaTree
}

// loadTree returns the tree of dir. The caller may change it, and updateQuotaUsage then stores it.
func (a *opApplier) loadTree(dir Ino) (*loadedQuotaTree, error) {
	if i := slices.IndexFunc(a.quotaTrees, func(t *loadedQuotaTree) bool { return t.dir == dir }); i >= 0 {
		return a.quotaTrees[i], nil
	}
	stored, err := readTree(a.tx, dir)
	t := &loadedQuotaTree{quotaTree: stored, dir: dir, beforeOp: stored}
	a.quotaTrees = append(a.quotaTrees, t)
	return t, err
}

// eachEnclosingTree calls fn for a tree and all trees around it.
func (a *opApplier) eachEnclosingTree(dir Ino, fn func(*loadedQuotaTree)) error {
	for depth := 0; dir != 0; depth++ {
		if depth == depthMax {
			return errTreeLoop
		}
		t, err := a.loadTree(dir)
		if err != nil {
			return err
		}
		fn(t)
		dir = t.parent
	}
	return nil
}

// moveUsage subtracts "from" from its tree, and adds "to" to its tree. The trees around them follow.
func (a *opApplier) moveUsage(from, to quotaUsage) error {
	if from == to {
		return nil
	}
	err := a.eachEnclosingTree(from.tree, func(t *loadedQuotaTree) {
		t.blocks -= from.blocks
		t.files -= from.files
	})
	if err != nil {
		return err
	}
	return a.eachEnclosingTree(to.tree, func(t *loadedQuotaTree) {
		t.blocks += to.blocks
		t.files += to.files
	})
}

// updateQuotaUsage updates and stores the usage of the trees for all inodes that the op has changed. It must run before
// the inodes are written, because it may change their trees.
func (a *opApplier) updateQuotaUsage() error {
	for _, n := range a.inodes {
		if n.wasNameless {
			if err := a.updateUnlinkedCharge(n); err != nil {
				return err
			}
		}

		if n.Tree == 0 && n.countedBefore.tree == 0 {
			continue
		}

		// The file has lost one of several names, which may have been its only one in its tree.
		if n.Type != Dir && 0 < n.Nlink && n.Nlink < n.nlinkBefore {
			if err := a.chooseTreeForHardLinks(n, 0); err != nil {
				return err
			}
		}

		if err := a.moveUsage(n.countedBefore, n.usage()); err != nil {
			return err
		}

		// A quota ends only when its directory is deleted. Until then the directory may come back from the trash.
		if n.deleted && n.Tree == n.Ino {
			t, err := a.loadTree(n.Ino)
			if err != nil {
				return err
			}
			t.maxBytes = NoLimit
			t.maxFiles = NoLimit
		}
	}

	for _, t := range a.quotaTrees {
		var err error
		switch {
		case t.quotaTree == t.beforeOp || a.isTry:
		case t.files == 0 && t.blocks == 0 && !t.hasLimit():
			err = a.tx.Delete(treeKey(t.dir))
		default:
			err = a.tx.Set(treeKey(t.dir), t.encode())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkQuotas returns fault.Quota if op has taken a tree over a limit. Otherwise it notes in the Change how many such
// ops the quotas have room for. It must run after updateQuotaUsage.
//
// Ops that a mount has answered before the log saw them are never refused. That includes each Commit, for which fs/vfs
// checks the limit. Removals and bookkeeping are never refused either.
func (a *opApplier) checkQuotas(op Op) error {
	_, isCommit := op.(Commit)
	if effect := op.kind().Effect; a.inBatch || isCommit || effect == Bookkeeping || effect == Removal {
		return nil
	}

	_, isCreate := op.(Create)
	for _, t := range a.quotaTrees {
		q := t.quota(t.dir)
		moreBytes := t.blocks > t.beforeOp.blocks
		moreFiles := t.files > t.beforeOp.files
		opsThatFit := int64(0)
		switch {
		case moreBytes && q.MaxBytes != NoLimit && q.Bytes > q.MaxBytes:
			return fault.New("change", fault.Quota, "directory %d may hold %d bytes", q.Dir, q.MaxBytes)
		case moreFiles && q.MaxFiles != NoLimit && q.Files > q.MaxFiles:
			return fault.New("change", fault.Quota, "directory %d may hold %d files", q.Dir, q.MaxFiles)
		case !t.hasLimit() || (!moreBytes && !moreFiles) || (isCreate && q.MaxFiles == NoLimit):
			continue // the op takes nothing that this tree limits
		case isCreate:
			opsThatFit = q.MaxFiles - q.Files + 1
		}

		if !a.change.UsesQuota || opsThatFit < a.change.OpsThatFit {
			a.change.UsesQuota = true
			a.change.OpsThatFit = opsThatFit
		}
	}
	return nil
}

// QuotasOf implements View.
func (v *StateView) QuotasOf(st Inode) (list []Quota, err error) {
	for dir, depth := st.Tree, 0; dir != 0; depth++ {
		if depth == depthMax {
			return nil, errTreeLoop
		}
		t, err := readTree(v.r, dir)
		if err != nil {
			return nil, err
		}
		if t.hasLimit() && t.files > 0 {
			list = append(list, t.quota(dir))
		}
		dir = t.parent
	}
	return list, nil
}

// Quotas returns the quotas of all directories that have a name.
func (v *StateView) Quotas() (list []Quota, err error) {
	err = scan(v.r, keyPrefix('Q'), nil, func(k, b []byte) (bool, error) {
		t, err := decodeTree(b)
		if err != nil || !t.hasLimit() || t.files == 0 {
			return true, err
		}
		// Until CountQuotaTrees has finished, a removed directory may still count files that have moved out of it.
		dir, _, err := getInode(v.r, Ino(uint64At(k, 2)))
		if dir.Nlink > 0 {
			list = append(list, t.quota(dir.Ino))
		}
		return true, err
	})
	return list, err
}
