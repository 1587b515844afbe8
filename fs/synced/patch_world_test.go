package synced

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
)

// tinyChunks make a file of a dozen bytes large.
var tinyChunks = chunkRules{bytesMin: 4, bytesMax: 8, countMax: 24, cloneMin: 12}

// cloneState is what a world knows of clones.
type cloneState struct {
	everWritten  map[string]bool // by people
	oldDaemon    bool            // it does not know the question for the source of a clone
	lateClone    func()          // has failed, and takes effect after the next write to its draft
	formerHashes []string        // all files of hashes that were seen
	patched      int             // published drafts that began as clones
	sentBytes    int             // into drafts on the drive
}

func (d *disk) CloneSource(p, _ string) ContentID {
	if n := d.find(p); n != nil && n.Kind == File && n.writers == 0 {
		return ContentID{d.era, n.Ino, n.version}
	}
	return ContentID{}
}

func (d *disk) CreateInParts(string, FileInfo, string, func(Draft) error) error {
	return syscall.ENOSYS
}

func (t watched) CloneSource(p, draft string) (id ContentID) {
	t.do("source", p, "", func() error {
		if !t.w.oldDaemon {
			id = t.disk.CloneSource(p, draft)
		}
		return nil
	})
	return id
}

func (t watched) CreateInParts(p string, as FileInfo, replaces string, fill func(Draft) error) error {
	if err := t.Create(p, as, replaces, strings.NewReader("")); err != nil {
		return err
	}
	n := t.find(p)
	n.writers++
	err := fill(watchedDraft{t, n, p, replaces})
	n.writers = 0
	n.Mtime = as.Mtime
	return err
}

// watchedDraft lets an accident strike before each of its calls.
type watchedDraft struct {
	t              watched
	n              *inode
	path, replaces string
}

func overwritten(old string, off int, data string) string {
	old += strings.Repeat("\x00", max(0, off-len(old)))
	return old[:off] + data + old[min(len(old), off+len(data)):]
}

func (d watchedDraft) WriteAt(data []byte, off int64) (int, error) {
	return len(data), d.t.do("patch", d.path, d.replaces, func() error {
		w := d.t.w
		d.t.fill(d.n, overwritten(d.n.data, int(off), string(data)))
		w.sentBytes += len(data)
		if w.lateClone != nil {
			w.lateClone()
		}
		return nil
	})
}

func (d watchedDraft) Sync() error {
	return d.t.do("sync", d.path, d.replaces, func() error {
		d.n.durable = d.n.contents
		return nil
	})
}

func (d watchedDraft) Clone(ino uint64, off, bytes int64) error {
	clone := func() error {
		d.t.w.lateClone = nil
		old := d.t.find(d.replaces)
		if old == nil || old.Ino != ino || old.Size < off+bytes {
			return fs.ErrInvalid
		}
		d.t.fill(d.n, overwritten(d.n.data, int(off), old.data[off:off+bytes]))
		d.n.durable = d.n.contents
		d.n.cloned = true
		return nil
	}
	d.t.w.lateClone = func() { clone() }
	return d.t.do("clone", d.path, d.replaces, clone)
}

// checkDraft fails if a clone gets a name with other bytes than those of its source. A later save might hide that.
func (t watched) checkDraft(p string) {
	if n := t.find(p); n != nil && n.cloned {
		n.cloned = false
		t.w.patched++
		t.w.require(t.w.everWritten[n.data], "%s publishes %q, which nobody has saved", t.by.name, n.data)
		_, tags := parseStaged(p)
		t.w.require(fileHash(sha256.Sum256([]byte(n.data))).tag() == tags[1], "%q is not the source", n.data)
	}
}

// liveFile shows the writes that happen while it is read.
type liveFile struct{ n *inode }

func (f liveFile) ReadAt(p []byte, off int64) (int, error) {
	return strings.NewReader(f.n.data).ReadAt(p, off)
}

// largeBytes are unique. Their chunks often equal those of other files. A blank start might pass for a journal.
func (w *world) largeBytes() string {
	return w.edited("L" + strings.Repeat(pick(w, []string{".", "\x00", "-="}), 16+w.rng.IntN(80)))
}

// edited returns unique bytes that mostly equal old. They may be longer or shorter.
func (w *world) edited(old string) string {
	for {
		w.saves++
		stamp := fmt.Sprintf("<%d>", w.saves)
		data := old
		at := w.rng.IntN(len(data) + 1)
		switch w.rng.IntN(8) {
		case 0:
			at = len(data)
		case 1:
			data += strings.Repeat("+", w.rng.IntN(40))
		case 2:
			data = data[:len(data)-w.rng.IntN(len(data)/2+1)]
			at = min(at, len(data))
		case 3:
			data = data[:at] + "^" + data[at:]
		case 4: // a return to earlier bytes is the case in which stale hashes do harm
			data = overwritten(data, w.rng.IntN(len(data)+1), "............")
		}
		if data = overwritten(data, at, stamp); !w.everWritten[data] {
			return data
		}
	}
}

// spoilHashes damages a file of hashes, or gives it the contents of an earlier one.
func spoilHashes(w *world, c *call) {
	dir := c.by.find(chunksDir)
	if dir == nil || len(dir.kids) == 0 {
		return
	}
	n := dir.kids[pick(w, sortedKeys(dir.kids))]
	w.formerHashes = append(w.formerHashes, n.data)
	at := w.rng.IntN(len(n.data) + 1)
	c.by.fill(n, pick(w, []string{n.data[:at], overwritten(n.data, at, "?"), pick(w, w.formerHashes)}))
}

// dropUnsyncedDrafts loses the last writes to closed drafts, without an error for anybody.
func dropUnsyncedDrafts(w *world, _ *call) {
	w.drive.root.walk(".", func(name string, n *inode) {
		if _, tags := parseStaged(name); tags == nil && leftoverName.MatchString(path.Base(name)) &&
			n.Kind == File && n.writers == 0 {
			n.contents = n.durable
		}
	})
}

var cloneAccidents = []accident{
	{"spoilt hashes", spoilHashes},
	{"lost writes to a draft", dropUnsyncedDrafts},
	{"another version of the daemon", func(w *world, _ *call) { w.oldDaemon = !w.oldDaemon }},
}
