//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/procstat"
)

// This file has the steps of the histories of TestRestoresMatchFullCopiesOfThePast. Each changes both the drive and
// the model.

const shortTrashTime = 8 * time.Second

// treeHistory is one random history of a tree.
type treeHistory struct {
	*pastModel
	home    *Home
	machine *Machine
	mount   Mount // of the running step
	rng     randomSource
	story   []string

	secretive    []uint32      // the users who close files and directories
	trashTime    time.Duration // the shortest one that any directory has had
	hasOddTimes  bool          // programs may set birth times
	hasOddTrash  bool          // directories may change their trash times
	recordBegins time.Time     // before it, entries of the trash were emptied, or birth times were set
	undoable     *removedName  // the last removal, if nothing has happened to its path since
	nameCount    int
}

type removedName struct {
	path string
	file *pastInode
}

func (h *treeHistory) tell(format string, args ...any) {
	h.story = append(h.story, strings.ReplaceAll(fmt.Sprintf(format, args...), h.top+"/", ""))
}

func (h *treeHistory) must(err error) {
	if err != nil {
		h.home.Failf("%v, after:\n%s", err, strings.Join(h.story, "\n"))
	}
}

var lastProcessID atomic.Uint32

// describeProcess lets the daemon tell the programs of a history apart, as /proc would.
func describeProcess(id uint32) procstat.Process { return procstat.Process{Name: "program", ID: id} }

// run runs a program, as a process of its own.
func (h *treeHistory) run(program func()) {
	h.must(h.machine.Use(func(m Mount) error {
		h.nameCount++
		h.mount = m.AsProcess(lastProcessID.Add(1))
		program()
		return nil
	}))
}

// command runs dfsctl as a user.
func (h *treeHistory) command(uid uint32, request func(context.Context, *node.Node) error) error {
	return h.machine.Ctl(func(ctx context.Context, n *node.Node) error {
		return request(admin.WithCaller(ctx, admin.CallerCredentials{UID: uid, Groups: []uint32{uid}}), n)
	})
}

// The system calls.

func (h *treeHistory) newBytes() string {
	label := fmt.Sprintf("save %d;", len(h.saves)+1)
	return label + strings.Repeat(".", pick(h.rng, 0, 0, 0, 0, 0, 3000, 3000, 70*kiB))
}

func (h *treeHistory) create(p string, owner, mode uint32) *pastInode {
	file := &pastInode{owner: owner, mode: mode}
	h.setContents(file, h.newBytes())
	h.inodes[p] = file
	h.tell("    create %s: %v, user %d, mode %o", p, file.contents, owner, mode)
	h.must(h.mount.AsUser(owner).Create(p, func(f File) error {
		if mode != NewFileMode {
			h.must(h.mount.Chmod(p, mode))
		}
		return f.WriteAt([]byte(file.contents.data), 0)
	}))
	return file
}

func (h *treeHistory) mkdir(p string, owner, mode uint32) {
	h.inodes[p] = &pastInode{owner: owner, mode: mode}
	h.tell("    mkdir %s: user %d, mode %o", p, owner, mode)
	h.must(cmp.Or(h.mount.AsUser(owner).Mkdir(p), h.mount.Chmod(p, mode)))
}

func (h *treeHistory) chmod(p string, mode uint32) {
	h.inodes[p].mode = mode
	h.tell("    chmod %o %s", mode, p)
	h.must(h.mount.Chmod(p, mode))
}

// overwrite empties a file and writes to it.
func (h *treeHistory) overwrite(p, data string) {
	h.copyTree(len(h.copies)) // notes the readers of a file that this step has created
	file := h.inodes[p]
	file.contents.destroyed = file.contents.data == "" // an empty file leaves no version
	h.setContents(file, data)
	h.tell("    overwrite %s: %v", p, file.contents)
	h.must(h.mount.overwrite(p, func(f File) error { return f.WriteAt([]byte(data), 0) }))
}

// patch writes over the beginning of a file.
func (h *treeHistory) patch(p string) {
	file := h.inodes[p]
	part, old := h.newBytes(), file.contents.data
	file.contents.destroyed = true
	h.setContents(file, part+old[min(len(old), len(part)):])
	h.tell("    write in place %s: %v", p, file.contents)
	h.must(h.mount.Edit(p, func(f File) error { return f.WriteAt([]byte(part), 0) }))
}

func (h *treeHistory) setMtime(p string, mtime meta.Time) {
	h.tell("    set the mtime of %s back", p)
	h.must(h.mount.setattr(p, meta.SetAttr{Mask: meta.SetMtime, Mtime: mtime}))
}

func (h *treeHistory) rename(from, to string) {
	moved := h.inodes[from]
	h.removeName(to, moved)
	h.detach(from)(to)
	h.tell("    mv %s %s", from, to)
	h.must(h.mount.AsUser(moved.owner).Rename(from, to, 0))
}

func (h *treeHistory) exchange(a, b string) {
	owner := h.inodes[a].owner
	attachA, attachB := h.detach(a), h.detach(b)
	attachA(b)
	attachB(a)
	h.tell("    exchange %s %s", a, b)
	h.must(h.mount.AsUser(owner).Rename(a, b, meta.RenameExchange))
}

func (h *treeHistory) link(from, to string) {
	h.inodes[to] = h.inodes[from]
	h.tell("    ln %s %s", from, to)
	h.must(h.mount.Link(from, to))
}

// remove is rm -r.
func (h *treeHistory) remove(top string) {
	h.tell("    rm -r %s", top)
	for _, p := range slices.Backward(h.paths(func(p string, _ *pastInode) bool { return isAtOrBelow(p, top) })) {
		if h.inodes[p].isDir() {
			h.must(h.mount.Rmdir(p))
		} else {
			h.must(h.mount.Unlink(p))
		}
		h.removeName(p, nil)
	}
}

// Random choices. Names are few, so that paths often pass from one inode to another.

func (h *treeHistory) anyDir() string {
	return pick(h.rng, h.paths(func(_ string, n *pastInode) bool { return n.isDir() })...)
}

// anyFile draws a file, and creates one if there is none.
func (h *treeHistory) anyFile() string {
	files := h.paths(func(_ string, n *pastInode) bool { return !n.isDir() })
	if len(files) == 0 {
		return h.newFileIn(h.anyDir())
	}
	return pick(h.rng, files...)
}

// anySubdir draws a directory below the top, and creates one if there is none.
func (h *treeHistory) anySubdir() string {
	dirs := h.paths(func(p string, n *pastInode) bool { return n.isDir() && p != h.top })
	if len(dirs) == 0 {
		return h.newDirIn(h.top)
	}
	return pick(h.rng, dirs...)
}

func (h *treeHistory) anyPath() string { return pick(h.rng, h.anyFile, h.anyFile, h.anySubdir)() }

func (h *treeHistory) freeName(dir string) string {
	for suffix := ""; ; suffix += "x" {
		if p := dir + "/" + pick(h.rng, "a", "b", "c", "d", "e") + suffix; h.inodes[p] == nil {
			return p
		}
	}
}

// userIn draws a user who may create names in a directory.
func (h *treeHistory) userIn(dir string) uint32 {
	if uid := pick(h.rng, pastUsers...); h.inodes[dir].allows(uid, rightToWrite) {
		return uid
	}
	return h.inodes[dir].owner
}

// anyMode draws a mode. Only secretive users take rights from others.
func (h *treeHistory) anyMode(owner uint32, isDir bool) uint32 {
	closes := slices.Contains(h.secretive, owner) && h.rng.oneIn(3)
	switch {
	case isDir && closes:
		return pick[uint32](h.rng, 0o700, 0o700, 0o700, 0o711, 0o755)
	case isDir:
		return 0o777
	case closes:
		return 0o600
	}
	return pick[uint32](h.rng, 0o644, 0o666)
}

func (h *treeHistory) newFileIn(dir string) string {
	p, owner := h.freeName(dir), h.userIn(dir)
	h.create(p, owner, h.anyMode(owner, false))
	return p
}

func (h *treeHistory) newDirIn(dir string) string {
	p, owner := h.freeName(dir), h.userIn(dir)
	h.mkdir(p, owner, h.anyMode(owner, true))
	return p
}

// The steps.

func longAgo() meta.Time { return meta.Time(time.Now().Add(-1000 * time.Hour).UnixNano()) }

// save saves a file in the style of some program.
func (h *treeHistory) save() {
	p := h.anyFile()
	old := h.inodes[p]
	write := func(name string) *pastInode { return h.create(name, old.owner, old.mode) }
	removeIfPresent := func(name string) {
		if h.inodes[name] != nil {
			h.remove(name)
		}
	}

	styles := map[string]func(){
		">":   func() { h.overwrite(p, h.newBytes()) },
		": >": func() { h.overwrite(p, "") },
		"cp -p": func() {
			h.overwrite(p, h.newBytes())
			h.setMtime(p, longAgo())
		},
		"dd conv=notrunc": func() { h.patch(p) },
		"a tag editor": func() {
			before, err := h.mount.Stat(p)
			h.must(err)
			h.patch(p)
			h.setMtime(p, before.Mtime)
		},
		"sed -i": func() {
			write(p + ".tmp")
			h.rename(p+".tmp", p)
		},
		"rsync -t": func() {
			write(p + ".tmp")
			h.setMtime(p+".tmp", longAgo())
			h.rename(p+".tmp", p)
		},
		"vim": func() {
			h.rename(p, p+".old~")
			successor := write(p)
			h.remove(p + ".old~")
			old.successor = successor
		},
		"Emacs": func() {
			removeIfPresent(p + "~")
			h.rename(p, p+"~")
			write(p)
		},
		"sed -i.bak": func() {
			write(p + ".tmp")
			if backup := h.inodes[p+".bak"]; backup == old || (backup != nil && backup.isDir()) {
				h.remove(p + ".bak")
			}
			h.rename(p, p+".bak")
			h.rename(p+".tmp", p)
		},
		"a backup by link": func() {
			write(p + ".tmp")
			removeIfPresent(p + ".bak")
			h.link(p, p+".bak")
			h.rename(p+".tmp", p)
		},
		"an exchange": func() {
			write(p + ".tmp")
			h.exchange(p+".tmp", p)
			h.remove(p + ".tmp")
		},
		"git checkout": func() {
			h.remove(p)
			write(p)
		},
	}
	name := pick(h.rng, slices.Sorted(maps.Keys(styles))...)
	h.tell("    save like %s", name)
	styles[name]()
}

// copyWithBirthTime creates a file as Windows programs do that keep all times of an original.
func (h *treeHistory) copyWithBirthTime() {
	p := h.newFileIn(h.anyDir())
	if !h.hasOddTimes {
		return
	}
	h.tell("    set the birth time of %s back", p)
	h.must(h.mount.setattr(p, meta.SetAttr{Mask: meta.SetBtime | meta.SetMtime, Btime: longAgo(), Mtime: longAgo()}))
	h.recordBegins = time.Now()
}

func (h *treeHistory) move() {
	from, dir := h.anyPath(), h.anyDir()
	if isAtOrBelow(dir, from) || h.rng.oneIn(3) {
		dir = path.Dir(from)
	}
	h.rename(from, h.freeName(dir))
}

func (h *treeHistory) moveOverFile() {
	if from, to := h.anyFile(), h.anyFile(); h.inodes[from] != h.inodes[to] {
		h.rename(from, to)
	}
}

func (h *treeHistory) moveAndBack() {
	p := h.anyPath()
	h.rename(p, p+".tmp")
	h.rename(p+".tmp", p)
}

func (h *treeHistory) swap() {
	a, b := h.anyPath(), h.anyPath()
	switch {
	case isAtOrBelow(a, b) || isAtOrBelow(b, a) || h.inodes[a] == h.inodes[b]:
	case h.rng.oneIn(2):
		h.exchange(a, b)
	default:
		h.rename(a, a+".tmp")
		h.rename(b, a)
		h.rename(a+".tmp", b)
	}
}

// renewDir is mv out out.old; mkdir out, with a new file.
func (h *treeHistory) renewDir() {
	dir := h.anySubdir()
	old := h.inodes[dir]
	if h.rng.oneIn(2) {
		h.remove(dir)
	} else {
		h.rename(dir, h.freeName(path.Dir(dir)))
	}
	h.mkdir(dir, old.owner, old.mode)
	h.newFileIn(dir)
}

func (h *treeHistory) changeMode() {
	p := h.anyPath()
	h.chmod(p, h.anyMode(h.inodes[p].owner, h.inodes[p].isDir()))
}

// hide closes a file or a directory, by its mode or in a new private directory. That may be deleted at once.
func (h *treeHistory) hide() {
	p := h.anyPath()
	n := h.inodes[p]
	switch {
	case len(h.secretive) == 0:
		return
	case slices.Contains(h.secretive, n.owner) && h.rng.oneIn(2):
		h.chmod(p, n.mode&0o700)
	default:
		private := h.freeName(path.Dir(p))
		h.mkdir(private, pick(h.rng, h.secretive...), 0o700)
		h.rename(p, h.freeName(private))
		p = private
	}
	if h.rng.oneIn(2) {
		h.remove(p)
	}
}

func (h *treeHistory) removeFile() {
	p := h.anyFile()
	h.undoable = &removedName{p, h.inodes[p]}
	h.remove(p)
}

// undoRemoval is dfsctl trash restore, one step after a removal.
func (h *treeHistory) undoRemoval(r removedName) {
	h.tell("    trash restore %s", r.path)
	h.must(h.command(0, func(ctx context.Context, n *node.Node) error {
		_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(r.path)})
		return err
	}))
	h.inodes[r.path] = r.file
}

func (h *treeHistory) takeSnapshot() {
	name := fmt.Sprint("s", h.nameCount)
	h.tell("    snapshot create %s", name)
	h.snapshots[name] = h.copyTree(len(h.copies))
	mustCtl(h.machine, func(ctx context.Context, n *node.Node) (admin.SnapshotTaken, error) {
		return n.CreateSnapshot(ctx, h.top, name, false)
	})
}

func (h *treeHistory) deleteSnapshot() {
	if len(h.snapshots) == 0 {
		return
	}
	name := pick(h.rng, slices.Sorted(maps.Keys(h.snapshots))...)
	h.tell("    snapshot remove %s", name)
	delete(h.snapshots, name)
	mustCtl(h.machine, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, h.top, []string{name}, false)
	})
}

func (h *treeHistory) setTrashTime(dir string, keep time.Duration) {
	h.tell("    layout set %s trash=%v", dir, keep)
	h.trashTime = min(h.trashTime, keep)
	mustCtl(h.machine, func(ctx context.Context, n *node.Node) (admin.Layout, error) {
		return n.SetLayout(ctx, dir, "trash="+keep.String())
	})
}

// expire lets entries leave the trash, in the way that suits this history.
func (h *treeHistory) expire() {
	switch {
	case h.hasOddTrash:
		h.dropsEntriesEarly = true
		h.setTrashTime(h.anyDir(), pick(h.rng, 0, shortTrashTime, briefRetention))
	case h.trashTime == shortTrashTime:
		idle := h.rng.upTo(shortTrashTime + 4*time.Second)
		h.tell("    sleep %v", idle)
		time.Sleep(idle)
	case h.rng.oneIn(3):
		dir := h.anyDir()
		h.tell("    trash empty %s", dir)
		emptyTrash(h.machine, dir)
		h.dropsEntriesEarly = true
		h.recordBegins = time.Now()
	}
}

// plant creates the tree, and draws the kind of its history.
func (h *treeHistory) plant() {
	h.secretive = pick(h.rng, nil, []uint32{annID}, pastUsers)
	h.hasOddTimes = h.rng.oneIn(8)
	h.hasOddTrash = h.rng.oneIn(8)
	h.trashTime = briefRetention

	h.run(func() {
		h.mkdir(h.top, 0, 0o777)
		if h.rng.oneIn(3) {
			h.setTrashTime(h.top, shortTrashTime)
		}
		for range 3 {
			h.newDirIn(h.anyDir())
		}
		for range 5 {
			h.newFileIn(h.anyDir())
		}
	})
	h.endStep()
}

func (h *treeHistory) playStep() {
	var steps []func()
	add := func(weight int, kinds ...func()) { steps = append(steps, slices.Repeat(kinds, weight)...) }
	add(14, h.save)
	add(6, h.move)
	add(3, h.takeSnapshot, h.removeFile, h.swap)
	add(2, h.copyWithBirthTime, h.changeMode, h.hide, h.expire)
	add(2, func() { h.link(h.anyFile(), h.freeName(h.anyDir())) })
	add(1, h.moveOverFile, h.moveAndBack, h.renewDir, h.deleteSnapshot)
	add(1, func() { h.newDirIn(h.anyDir()) }, func() { h.remove(h.anySubdir()) })

	step := pick(h.rng, steps...)
	if removed := h.undoable; removed != nil && h.trashTime > 0 && h.rng.oneIn(3) {
		step = func() { h.undoRemoval(*removed) }
	}
	h.undoable = nil
	h.run(step)
	h.endStep()
}

// endStep copies the tree in the middle of a pause.
func (h *treeHistory) endStep() {
	half := pick(h.rng, time.Millisecond, 20*time.Millisecond)
	if h.rng.oneIn(8) {
		half = 600 * time.Millisecond
	}
	time.Sleep(half)
	h.tell("T%d, amid a pause of %v", len(h.copies), 2*half)
	h.copies = append(h.copies, h.copyTree(len(h.copies)))
	time.Sleep(half)
}
