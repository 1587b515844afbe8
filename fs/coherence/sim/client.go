package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// client is a program on a mount. It makes one call after another, on few names.
type client struct {
	*sim
	k       *kernel
	number  int         // number among the programs of its mount
	current *systemCall // the current call
}

// systemCall is one system call: its beginning, and the versions it has shown.
type systemCall struct {
	c     *client
	what  string
	args  []any
	begun uint64
	since time.Duration
	saw   []observation
}

func (c *systemCall) String() string {
	what := fmt.Sprintf(c.what, c.args...)
	return fmt.Sprintf("mount %d, program %d: %s since %.3f ms", c.c.k.p.n, c.c.number, what, float64(c.since)/1e6)
}

// run makes calls until the simulation is to stop.
func (c *client) run() {
	for !c.stopping {
		c.awaitTurn()
		c.busy++
		c.makeRandomCall()
		c.busy--
		d := c.between(0, 4*time.Millisecond)
		if c.chance(20) {
			d = c.between(0, 300*time.Millisecond)
		}
		c.sleep(d)
	}
}

func (c *client) begin(format string, args ...any) *systemCall {
	c.current = &systemCall{c: c, what: format, args: args, begun: c.checker.begin(), since: c.now}
	return c.current
}

// end passes a finished call to the checker.
func (c *client) end(l *systemCall, did *logEntry) {
	var changed []any
	var index uint64
	if did != nil {
		index = did.effect.Index
		l.saw = append(l.saw, did.seen...)
		for _, o := range did.objects {
			changed = append(changed, o)
		}
		for _, w := range did.writes {
			if w.index == index {
				changed = append(changed, blockKey{w.ino, w.block})
			}
		}
	}

	c.tracef("%v saw %v", l, l.saw)
	c.checker.checkCall(l, c.k.p.n, l.begun, uint64(len(c.world.log)), l.saw, changed, index)
	c.calls++
	c.current = nil
	if d := c.now - l.since; d > c.longest {
		c.longest = d
	}
}

// callWeights are the approximate frequencies of the calls. Every history varies them.
var callWeights = []int{2, 6, 5, 4, 2, 2, 1, 8, 2, 5, 6, 8}

// waitsForLog says which calls wait for the log.
var waitsForLog = []bool{true, true, true, true, true, true, true, false, false, false, true, false}

func (c *client) makeRandomCall() {
	if c.opts.Appends && c.chance(3) {
		if c.number == 0 || c.chance(2) {
			c.readLog()
		} else {
			c.append()
		}
		return
	}

	dir := directories[c.rng.IntN(len(directories))]
	at := entryKey{dir, names[c.rng.IntN(len(names))]}
	other := entryKey{directories[c.rng.IntN(len(directories))], names[c.rng.IntN(len(names))]}

	sum := 0
	for _, w := range c.callWeights {
		sum += w
	}
	what := 0
	n := c.rng.IntN(sum)
	for n >= c.callWeights[what] {
		n -= c.callWeights[what]
		what++
	}

	if c.number == 0 && waitsForLog[what] {
		what = 7 // the first program only reads, so it continues while changes wait
	}
	if c.opts.Guard && c.number == 0 {
		what = 7 // it only reads objects that its kernel may have cached, so it continues while the daemon is frozen
	}
	if c.opts.Listings && c.chance(6) {
		what = 9
	}

	switch what {
	case 0, 1:
		c.create(at)
	case 2:
		c.unlink(at)
	case 3:
		c.rename(at, other)
	case 4:
		c.link(at, other)
	case 5:
		c.chmod(at)
	case 6:
		c.chmodDir(dir)
	case 7:
		c.stat(at)
	case 8:
		c.statDir(dir)
	case 9:
		c.list(dir)
	case 10:
		c.write(at)
	case 11:
		c.read(at)
	}

	if c.chance(c.callsPerEviction) {
		if inos := c.cachedInodes(); len(inos) > 0 {
			c.k.evict(inos[c.rng.IntN(len(inos))])
		}
	}
}

func (c *client) cachedInodes() []meta.Ino { return slices.Sorted(maps.Keys(c.k.inodes)) }

func observeEntry(at entryKey, index uint64) observation {
	return observation{coherence.Entry(at.dir, at.name), index, nil}
}

// open looks up a file and notes which version that showed.
func (c *client) open(l *systemCall, at entryKey) meta.Ino {
	c.k.checkPermission(at.dir)
	d := c.k.walk(at.dir, at.name, forPath)
	ino := d.ino
	l.saw = append(l.saw, observeEntry(at, d.version))
	return ino
}

func (c *client) stat(at entryKey) {
	l := c.begin("stat %d/%s", at.dir, at.name)
	if ino := c.open(l, at); ino != 0 {
		if v, ok := c.k.attr(ino); ok {
			l.saw = append(l.saw, observation{coherence.Attr(ino), v, nil})
		}
	}
	c.end(l, nil)
}

func (c *client) statDir(dir meta.Ino) {
	l := c.begin("stat %d", dir)
	v, _ := c.k.attr(dir)
	l.saw = append(l.saw, observation{coherence.Attr(dir), v, nil})
	c.end(l, nil)
}

func (c *client) list(dir meta.Ino) {
	if c.opts.Listings && !c.chance(4) {
		c.listOpen(dir)
		return
	}
	l := c.begin("list %d", dir)
	l.saw = append(l.saw, observation{coherence.List(dir), c.k.list(dir), nil})
	c.end(l, nil)
}

func (c *client) create(at entryKey) {
	k := c.k
	l := c.begin("create %d/%s", at.dir, at.name)
	k.checkPermission(at.dir)
	k.lock(k.dirs[at.dir], true)
	var did *logEntry
	if d := k.walk(at.dir, at.name, forChange); d.ino != 0 {
		l.saw = append(l.saw, observeEntry(at, d.version))
	} else {
		did = c.addName(&change{kind: opCreate, dir: at.dir, name: at.name}, at)
	}
	k.unlock(k.dirs[at.dir], true)
	c.end(l, did)
}

// addName sends CREATE or LINK and processes the reply.
func (c *client) addName(ch *change, at entryKey) *logEntry {
	k := c.k
	k.checkPermission(at.dir)
	epoch := k.epoch
	k.sleepInTransit()
	r := k.p.proposeAndReply(ch)
	k.sleepInTransit()
	if r.failed {
		delete(k.names, at)
		return r.did
	}
	k.names[at] = &dentry{ino: r.ino, version: r.version, until: k.p.clock() + r.valid, epoch: epoch}
	k.addLookup(r.ino, r.attr, requestStamp{})
	k.invalidateAttrs(at.dir)
	return r.did
}

func (c *client) link(from, at entryKey) {
	k := c.k
	l := c.begin("link %d/%s %d/%s", from.dir, from.name, at.dir, at.name)
	ino := c.open(l, from)
	if ino == 0 {
		c.end(l, nil)
		return
	}

	k.checkPermission(at.dir)
	k.lock(k.dirs[at.dir], true)
	var did *logEntry
	if d := k.walk(at.dir, at.name, forChange); d.ino != 0 {
		l.saw = append(l.saw, observeEntry(at, d.version))
	} else {
		did = c.addName(&change{kind: opLink, dir: at.dir, name: at.name, ino: ino}, at)
	}
	k.unlock(k.dirs[at.dir], true)
	c.end(l, did)
}

func (c *client) unlink(at entryKey) {
	k := c.k
	l := c.begin("unlink %d/%s", at.dir, at.name)
	k.checkPermission(at.dir)
	k.lock(k.dirs[at.dir], true)
	var did *logEntry
	if d := k.walk(at.dir, at.name, forChange); d.ino == 0 {
		l.saw = append(l.saw, observeEntry(at, d.version))
	} else {
		k.checkPermission(at.dir)
		k.sleepInTransit()
		r := k.p.proposeAndReply(&change{kind: opUnlink, dir: at.dir, name: at.name})
		k.sleepInTransit()
		did = r.did
		delete(k.names, at)
		k.invalidateAttrs(at.dir, d.ino)
	}
	k.unlock(k.dirs[at.dir], true)
	c.end(l, did)
}

func (c *client) rename(from, to entryKey) {
	if from == to {
		return
	}
	l := c.begin("rename %d/%s %d/%s", from.dir, from.name, to.dir, to.name)
	c.end(l, c.renameLocked(l, from, to))
}

// renameLocked renames a file and returns the change.
func (c *client) renameLocked(l *systemCall, from, to entryKey) (did *logEntry) {
	k := c.k
	k.checkPermission(from.dir, to.dir)

	cross := from.dir != to.dir
	if cross {
		k.lock(&k.renames, true)
		defer k.unlock(&k.renames, true)
	}
	first, second := min(from.dir, to.dir), max(from.dir, to.dir)
	k.lock(k.dirs[first], true)
	defer k.unlock(k.dirs[first], true)
	if cross {
		k.lock(k.dirs[second], true)
		defer k.unlock(k.dirs[second], true)
	}

	old := k.walk(from.dir, from.name, forRename)
	if n := k.inodes[old.ino]; n != nil { // the inode of a name in use stays in the cache
		n.used++
		defer func() { n.used-- }()
	}

	if old.ino == 0 {
		l.saw = append(l.saw, observeEntry(from, old.version))
	} else if target := k.walk(to.dir, to.name, forRename); target.ino != old.ino {
		k.checkPermission(from.dir, to.dir)
		k.sleepInTransit()
		r := k.p.proposeAndReply(&change{kind: opRename, dir: from.dir, name: from.name, dir2: to.dir, name2: to.name})
		k.sleepInTransit()
		did = r.did
		if !r.failed {
			k.invalidateAttrs(from.dir, to.dir, old.ino, target.ino)
			k.move(from, to, old, did)
		}
	} else { // two names of one file: the kernel does nothing, and does not ask the daemon
		l.saw = append(l.saw, observeEntry(from, old.version), observeEntry(to, target.version))
		both := max(old.version, target.version)
		if c.world.at(coherence.Entry(from.dir, from.name), both).ino !=
			c.world.at(coherence.Entry(to.dir, to.name), both).ino {
			c.checker.fail("%v: it did nothing, but the two were never names of one file at the same time", l)
		}
	}
	return did
}

// move is d_move: the cached name moves with its validity.
func (k *kernel) move(from, to entryKey, d *dentry, did *logEntry) {
	if k.names[from] == d {
		delete(k.names, from)
	}
	d.version = did.effect.Index
	if did.ino != d.ino {
		if k.isLong(d) {
			k.checker.fail("mount %d: a rename has moved a wrong long name to %v", k.p.n, to)
		}
		d.until = 0 // the daemon has moved another file, so the kernel's entry is wrong
		delete(k.names, to)
		return
	}
	k.names[to] = d
}

func (c *client) chmod(at entryKey) {
	k := c.k
	l := c.begin("chmod %d/%s", at.dir, at.name)
	ino := c.open(l, at)
	n := k.inodes[ino]
	if ino == 0 || n == nil {
		c.end(l, nil)
		return
	}
	n.used++
	r := c.setattr(ino, n)
	n.used--
	c.end(l, r)
}

func (c *client) chmodDir(dir meta.Ino) {
	k := c.k
	l := c.begin("chmod %d", dir)
	k.lock(k.dirs[dir], true)
	did := c.setattr(dir, k.inodes[dir])
	k.unlock(k.dirs[dir], true)
	c.end(l, did)
}

func (c *client) setattr(ino meta.Ino, n *inode) *logEntry {
	k := c.k
	k.sleepInTransit()
	r := k.p.proposeAndReply(&change{kind: opChmod, ino: ino})
	k.sleepInTransit()
	k.storeAttrs(n, r.attr, requestStamp{})
	return r.did
}

// write changes one or both blocks, and closes the file.
func (c *client) write(at entryKey) {
	l := c.begin("write %d/%s", at.dir, at.name)
	ino := c.open(l, at)
	l = c.keepOpen(l, ino)
	n := c.k.inodes[ino]
	if ino == 0 || n == nil {
		c.end(l, nil)
		return
	}

	defer n.open()()
	c.k.attr(ino) // an open checks the mode
	var mine []*blockWrite
	for range 1 + c.rng.IntN(2) {
		c.orders++
		w := &blockWrite{mount: c.k.p.n, ino: ino, block: c.rng.IntN(blocks), order: c.orders}

		mine = append(mine, w)
		c.k.write(w)
		c.checker.local[localKey{w.mount, blockKey{ino, w.block}}] = w
		if c.chance(3) {
			c.sleep(c.between(0, 5*time.Millisecond))
		}
	}

	c.k.sleepInTransit()
	did := c.k.p.flush(ino)
	c.k.sleepInTransit()
	c.end(l, did)

	for _, w := range mine {
		if w = w.last(); w.index == 0 {
			if did != nil || c.k.p.files[ino] == nil {
				c.checker.fail("%v: closed, and not committed", l)
			}
			continue
		}
		c.checker.raise(blockKey{ino, w.block}, w.index)
	}
}

func (c *client) read(at entryKey) {
	l := c.begin("read %d/%s", at.dir, at.name)
	ino := c.open(l, at)
	l = c.keepOpen(l, ino)
	var mine [blocks]*blockWrite
	for b := range blocks {
		mine[b] = c.checker.local[localKey{c.k.p.n, blockKey{ino, b}}]
	}

	if ino != 0 {
		if got, ok := c.k.read(ino); ok {
			for b, v := range got {
				s := observation{blockKey{ino, b}, v.index, v.w}
				l.saw = append(l.saw, s)
				c.checker.checkOwnWrites(l, c.k.p.n, s, mine[b])
			}
		}
	}
	c.end(l, nil)
}
