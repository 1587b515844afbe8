package synced

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
)

// tinyChunks are chunk rules under which a file of a dozen bytes counts as large.
var tinyChunks = chunkRules{bytesMin: 4, bytesMax: 8, countMax: 24, cloneMin: 12}

// cloneState is a simulation's record of clones.
type cloneState struct {
	everWritten     map[string]bool // all contents that users have saved
	oldDaemon       bool            // the daemon does not support CloneSource
	lateClone       func()          // a clone that has failed, but takes effect after the next write to its draft
	formerHashes    []string        // all files of hashes that were seen
	publishedClones int             // published drafts that began as clones
	sentBytes       int             // into drafts on the drive
}

func (d *memDisk) CloneSource(p, _ string) ContentID {
	if n := d.find(p); n != nil && n.Kind == File && n.writers == 0 {
		return ContentID{d.era, n.Ino, n.version}
	}
	return ContentID{}
}

func (d *memDisk) CreateInParts(string, FileInfo, string, func(Draft) error) error {
	return syscall.ENOSYS
}

func (t hookedTree) CloneSource(p, draft string) (id ContentID) {
	t.intercept("source", p, "", func() error {
		if !t.sim.oldDaemon {
			id = t.memDisk.CloneSource(p, draft)
		}
		return nil
	})
	return id
}

func (t hookedTree) CreateInParts(p string, info FileInfo, replaces string, fill func(Draft) error) error {
	if err := t.Create(p, info, replaces, strings.NewReader("")); err != nil {
		return err
	}
	n := t.find(p)
	n.writers++
	err := fill(hookedDraft{t, n, p, replaces})
	n.writers = 0
	n.Mtime = info.Mtime
	return err
}

// hookedDraft lets a disruption happen before each of its calls.
type hookedDraft struct {
	tree           hookedTree
	file           *memInode
	path, replaces string
}

func overwritten(old string, off int, data string) string {
	old += strings.Repeat("\x00", max(0, off-len(old)))
	return old[:off] + data + old[min(len(old), off+len(data)):]
}

func (d hookedDraft) WriteAt(data []byte, off int64) (int, error) {
	return len(data), d.tree.intercept("patch", d.path, d.replaces, func() error {
		sim := d.tree.sim
		d.tree.setData(d.file, overwritten(d.file.data, int(off), string(data)))
		sim.sentBytes += len(data)
		if sim.lateClone != nil {
			sim.lateClone()
		}
		return nil
	})
}

func (d hookedDraft) Sync() error {
	return d.tree.intercept("sync", d.path, d.replaces, func() error {
		d.file.durable = d.file.inodeContents
		return nil
	})
}

func (d hookedDraft) Clone(ino uint64, off, bytes int64) error {
	clone := func() error {
		d.tree.sim.lateClone = nil
		old := d.tree.find(d.replaces)
		if old == nil || old.Ino != ino || old.Size < off+bytes {
			return fs.ErrInvalid
		}
		d.tree.setData(d.file, overwritten(d.file.data, int(off), old.data[off:off+bytes]))
		d.file.durable = d.file.inodeContents
		d.file.cloned = true
		return nil
	}
	d.tree.sim.lateClone = func() { clone() }
	return d.tree.intercept("clone", d.path, d.replaces, clone)
}

// checkDraft fails if a clone gets a name with other bytes than those of its source. A later save might hide that.
func (t hookedTree) checkDraft(p string) {
	if n := t.find(p); n != nil && n.cloned {
		n.cloned = false
		t.sim.publishedClones++
		t.sim.require(t.sim.everWritten[n.data], "%s publishes %q, which nobody has saved", t.caller.name, n.data)
		_, tags := parseStaged(p)
		t.sim.require(fileHash(sha256.Sum256([]byte(n.data))).tag() == tags[1], "%q is not the source", n.data)
	}
}

// liveFile shows the writes that happen while it is read.
type liveFile struct{ inode *memInode }

func (f liveFile) ReadAt(p []byte, off int64) (int, error) {
	return strings.NewReader(f.inode.data).ReadAt(p, off)
}

// largeBytes returns unique contents whose chunks often equal those of other files. They begin with a letter, because
// leading zeros might be taken for a database journal.
func (sim *simulation) largeBytes() string {
	return sim.editedBytes("L" + strings.Repeat(pick(sim, []string{".", "\x00", "-="}), 16+sim.rng.IntN(80)))
}

// editedBytes returns unique bytes that mostly equal old. They may be longer or shorter.
func (sim *simulation) editedBytes(old string) string {
	for {
		sim.saves++
		stamp := fmt.Sprintf("<%d>", sim.saves)
		data := old
		offset := sim.rng.IntN(len(data) + 1)
		switch sim.rng.IntN(8) {
		case 0:
			offset = len(data)
		case 1:
			data += strings.Repeat("+", sim.rng.IntN(40))
		case 2:
			data = data[:len(data)-sim.rng.IntN(len(data)/2+1)]
			offset = min(offset, len(data))
		case 3:
			data = data[:offset] + "^" + data[offset:]
		case 4: // a return to earlier bytes is the case in which stale hashes do harm
			data = overwritten(data, sim.rng.IntN(len(data)+1), "............")
		}
		if data = overwritten(data, offset, stamp); !sim.everWritten[data] {
			return data
		}
	}
}

// corruptHashes damages a file of hashes, or gives it the contents of an earlier one.
func corruptHashes(sim *simulation, c *treeCall) {
	dir := c.caller.find(chunksDir)
	if dir == nil || len(dir.children) == 0 {
		return
	}
	n := dir.children[pick(sim, sortedKeys(dir.children))]
	sim.formerHashes = append(sim.formerHashes, n.data)
	offset := sim.rng.IntN(len(n.data) + 1)
	c.caller.setData(n,
		pick(sim, []string{n.data[:offset], overwritten(n.data, offset, "?"), pick(sim, sim.formerHashes)}))
}

// dropUnsyncedDrafts loses the last writes to closed drafts, without an error for anybody.
func dropUnsyncedDrafts(sim *simulation, _ *treeCall) {
	sim.drive.root.walk(".", func(name string, n *memInode) {
		if _, tags := parseStaged(name); tags == nil && leftoverName.MatchString(path.Base(name)) &&
			n.Kind == File && n.writers == 0 {
			n.inodeContents = n.durable
		}
	})
}

var cloneDisruptions = []disruption{
	{"spoilt hashes", corruptHashes},
	{"lost writes to a draft", dropUnsyncedDrafts},
	{"another version of the daemon", func(sim *simulation, _ *treeCall) { sim.oldDaemon = !sim.oldDaemon }},
}
