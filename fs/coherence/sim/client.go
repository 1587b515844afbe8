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
	kernel  *kernel
	number  int         // number among the programs of its mount
	current *systemCall // the current call
}

// systemCall is one system call: its beginning, and the versions it has shown.
type systemCall struct {
	client       *client
	format       string
	args         []any
	startMoment  uint64
	startTime    time.Duration
	observations []observation
}

func (c *systemCall) String() string {
	text := fmt.Sprintf(c.format, c.args...)
	return fmt.Sprintf("mount %d, program %d: %s since %.3f ms",
		c.client.kernel.peer.number, c.client.number, text, float64(c.startTime)/1e6)
}

// run makes calls until the simulation is to stop.
func (c *client) run() {
	for !c.stopping {
		c.awaitTurn()
		c.runningCalls++
		c.makeRandomCall()
		c.runningCalls--
		d := c.between(0, 4*time.Millisecond)
		if c.chance(20) {
			d = c.between(0, 300*time.Millisecond)
		}
		c.sleep(d)
	}
}

func (c *client) begin(format string, args ...any) *systemCall {
	c.current = &systemCall{client: c, format: format, args: args, startMoment: c.checker.begin(), startTime: c.now}
	return c.current
}

// end passes a finished call to the checker.
func (c *client) end(call *systemCall, entry *logEntry) {
	var changed []any
	var index uint64
	if entry != nil {
		index = entry.effect.Index
		call.observations = append(call.observations, entry.observations...)
		for _, o := range entry.objects {
			changed = append(changed, o)
		}
		for _, w := range entry.writes {
			if w.index == index {
				changed = append(changed, blockKey{w.ino, w.block})
			}
		}
	}

	c.tracef("%v saw %v", call, call.observations)
	c.checker.checkCall(call, c.kernel.peer.number, call.startMoment, uint64(len(c.history.log)),
		call.observations, changed, index)
	c.calls++
	c.current = nil
	if d := c.now - call.startTime; d > c.longestCall {
		c.longestCall = d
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
	key := entryKey{dir, names[c.rng.IntN(len(names))]}
	otherKey := entryKey{directories[c.rng.IntN(len(directories))], names[c.rng.IntN(len(names))]}

	sum := 0
	for _, w := range c.callWeights {
		sum += w
	}
	kind := 0
	n := c.rng.IntN(sum)
	for n >= c.callWeights[kind] {
		n -= c.callWeights[kind]
		kind++
	}

	if c.number == 0 && waitsForLog[kind] {
		kind = 7 // the first program only reads, so it continues while changes wait
	}
	if c.opts.Guard && c.number == 0 {
		kind = 7 // it only reads objects that its kernel may have cached, so it continues while the daemon is frozen
	}
	if c.opts.ClosedFiles && !c.opts.Guard && c.number == 0 {
		kind = 11
	}
	if c.opts.Listings && c.chance(6) {
		kind = 9
	}

	switch kind {
	case 0, 1:
		c.create(key)
	case 2:
		c.unlink(key)
	case 3:
		c.rename(key, otherKey)
	case 4:
		c.link(key, otherKey)
	case 5:
		c.chmod(key)
	case 6:
		c.chmodDir(dir)
	case 7:
		c.stat(key)
	case 8:
		c.statDir(dir)
	case 9:
		c.list(dir)
	case 10:
		c.write(key)
	case 11:
		c.read(key)
	}

	if c.chance(c.callsPerEviction) {
		if inos := c.cachedInodes(); len(inos) > 0 {
			c.kernel.evict(inos[c.rng.IntN(len(inos))])
		}
	}
}

func (c *client) cachedInodes() []meta.Ino { return slices.Sorted(maps.Keys(c.kernel.inodes)) }

func observeEntry(at entryKey, index uint64) observation {
	return observation{coherence.Entry(at.dir, at.name), index, nil}
}

// open looks up a file and notes which version that showed.
func (c *client) open(call *systemCall, at entryKey) meta.Ino {
	c.kernel.checkPermission(at.dir)
	d := c.kernel.walk(at.dir, at.name, forPath)
	ino := d.ino
	call.observations = append(call.observations, observeEntry(at, d.version))
	return ino
}

func (c *client) stat(at entryKey) {
	call := c.begin("stat %d/%s", at.dir, at.name)
	if ino := c.open(call, at); ino != 0 {
		if v, ok := c.kernel.attr(ino); ok {
			call.observations = append(call.observations, observation{coherence.Attr(ino), v, nil})
		}
	}
	c.end(call, nil)
}

func (c *client) statDir(dir meta.Ino) {
	call := c.begin("stat %d", dir)
	v, _ := c.kernel.attr(dir)
	call.observations = append(call.observations, observation{coherence.Attr(dir), v, nil})
	c.end(call, nil)
}

func (c *client) list(dir meta.Ino) {
	if c.opts.Listings && !c.chance(4) {
		c.listOpen(dir)
		return
	}
	call := c.begin("list %d", dir)
	call.observations = append(call.observations, observation{coherence.List(dir), c.kernel.list(dir), nil})
	c.end(call, nil)
}

func (c *client) create(at entryKey) {
	k := c.kernel
	call := c.begin("create %d/%s", at.dir, at.name)
	k.checkPermission(at.dir)
	k.lock(k.dirLocks[at.dir], true)
	var entry *logEntry
	if d := k.walk(at.dir, at.name, forChange); d.ino != 0 {
		call.observations = append(call.observations, observeEntry(at, d.version))
	} else {
		entry = c.addName(&change{kind: opCreate, dir: at.dir, name: at.name}, at)
	}
	k.unlock(k.dirLocks[at.dir], true)
	c.end(call, entry)
}

// addName sends CREATE or LINK and processes the reply.
func (c *client) addName(op *change, at entryKey) *logEntry {
	k := c.kernel
	k.checkPermission(at.dir)
	epoch := k.epoch
	k.sleepInTransit()
	r := k.peer.proposeAndReply(op)
	k.sleepInTransit()
	if r.failed {
		delete(k.names, at)
		return r.entry
	}
	k.names[at] = &dentry{ino: r.ino, version: r.version, until: k.peer.clock() + r.valid, epoch: epoch}
	k.addLookup(r.ino, r.attr, requestStamp{})
	k.invalidateAttrs(at.dir)
	return r.entry
}

func (c *client) link(from, at entryKey) {
	k := c.kernel
	call := c.begin("link %d/%s %d/%s", from.dir, from.name, at.dir, at.name)
	ino := c.open(call, from)
	if ino == 0 {
		c.end(call, nil)
		return
	}

	k.checkPermission(at.dir)
	k.lock(k.dirLocks[at.dir], true)
	var entry *logEntry
	if d := k.walk(at.dir, at.name, forChange); d.ino != 0 {
		call.observations = append(call.observations, observeEntry(at, d.version))
	} else {
		entry = c.addName(&change{kind: opLink, dir: at.dir, name: at.name, ino: ino}, at)
	}
	k.unlock(k.dirLocks[at.dir], true)
	c.end(call, entry)
}

func (c *client) unlink(at entryKey) {
	k := c.kernel
	call := c.begin("unlink %d/%s", at.dir, at.name)
	k.checkPermission(at.dir)
	k.lock(k.dirLocks[at.dir], true)
	var entry *logEntry
	if d := k.walk(at.dir, at.name, forChange); d.ino == 0 {
		call.observations = append(call.observations, observeEntry(at, d.version))
	} else {
		k.checkPermission(at.dir)
		k.sleepInTransit()
		r := k.peer.proposeAndReply(&change{kind: opUnlink, dir: at.dir, name: at.name})
		k.sleepInTransit()
		entry = r.entry
		delete(k.names, at)
		k.invalidateAttrs(at.dir, d.ino)
	}
	k.unlock(k.dirLocks[at.dir], true)
	c.end(call, entry)
}

func (c *client) rename(from, to entryKey) {
	if from == to {
		return
	}
	call := c.begin("rename %d/%s %d/%s", from.dir, from.name, to.dir, to.name)
	c.end(call, c.renameLocked(call, from, to))
}

// renameLocked renames a file and returns the change.
func (c *client) renameLocked(call *systemCall, from, to entryKey) (entry *logEntry) {
	k := c.kernel
	k.checkPermission(from.dir, to.dir)

	crossDir := from.dir != to.dir
	if crossDir {
		k.lock(&k.renameLock, true)
		defer k.unlock(&k.renameLock, true)
	}
	first, second := min(from.dir, to.dir), max(from.dir, to.dir)
	k.lock(k.dirLocks[first], true)
	defer k.unlock(k.dirLocks[first], true)
	if crossDir {
		k.lock(k.dirLocks[second], true)
		defer k.unlock(k.dirLocks[second], true)
	}

	old := k.walk(from.dir, from.name, forRename)
	if n := k.inodes[old.ino]; n != nil { // the inode of a name in use stays in the cache
		n.used++
		defer func() { n.used-- }()
	}

	if old.ino == 0 {
		call.observations = append(call.observations, observeEntry(from, old.version))
	} else if target := k.walk(to.dir, to.name, forRename); target.ino != old.ino {
		k.checkPermission(from.dir, to.dir)
		k.sleepInTransit()
		r := k.peer.proposeAndReply(&change{
			kind:  opRename,
			dir:   from.dir,
			name:  from.name,
			dir2:  to.dir,
			name2: to.name,
		})
		k.sleepInTransit()
		entry = r.entry
		if !r.failed {
			k.invalidateAttrs(from.dir, to.dir, old.ino, target.ino)
			k.move(from, to, old, entry)
		}
	} else { // two names of one file: the kernel does nothing, and does not ask the daemon
		call.observations = append(call.observations, observeEntry(from, old.version), observeEntry(to, target.version))
		version := max(old.version, target.version)
		if c.history.versionAt(coherence.Entry(from.dir, from.name), version).ino !=
			c.history.versionAt(coherence.Entry(to.dir, to.name), version).ino {
			c.checker.fail("%v: it did nothing, but the two were never names of one file at the same time", call)
		}
	}
	return entry
}

// move is d_move: the cached name moves with its validity.
func (k *kernel) move(from, to entryKey, d *dentry, entry *logEntry) {
	if k.names[from] == d {
		delete(k.names, from)
	}
	d.version = entry.effect.Index
	if entry.ino != d.ino {
		if k.isLong(d) {
			k.checker.fail("mount %d: a rename has moved a wrong long name to %v", k.peer.number, to)
		}
		d.until = 0 // the daemon has moved another file, so the kernel's entry is wrong
		delete(k.names, to)
		return
	}
	k.names[to] = d
}

func (c *client) chmod(at entryKey) {
	k := c.kernel
	call := c.begin("chmod %d/%s", at.dir, at.name)
	ino := c.open(call, at)
	n := k.inodes[ino]
	if ino == 0 || n == nil {
		c.end(call, nil)
		return
	}
	n.used++
	entry := c.setattr(ino, n)
	n.used--
	c.end(call, entry)
}

func (c *client) chmodDir(dir meta.Ino) {
	k := c.kernel
	call := c.begin("chmod %d", dir)
	k.lock(k.dirLocks[dir], true)
	entry := c.setattr(dir, k.inodes[dir])
	k.unlock(k.dirLocks[dir], true)
	c.end(call, entry)
}

func (c *client) setattr(ino meta.Ino, n *inode) *logEntry {
	k := c.kernel
	k.sleepInTransit()
	r := k.peer.proposeAndReply(&change{kind: opChmod, ino: ino})
	k.sleepInTransit()
	k.storeAttrs(n, r.attr, requestStamp{})
	return r.entry
}

// write changes one or both blocks, and closes the file.
func (c *client) write(at entryKey) {
	call := c.begin("write %d/%s", at.dir, at.name)
	ino := c.open(call, at)
	defer c.kernel.openFile(ino)()
	call = c.keepOpen(call, ino)
	n := c.kernel.inodes[ino]
	if ino == 0 || n == nil {
		c.end(call, nil)
		return
	}

	defer n.open()()
	c.kernel.attr(ino) // an open checks the mode
	var writes []*blockWrite
	for range 1 + c.rng.IntN(2) {
		c.lastWriteNumber++
		w := &blockWrite{
			mount: c.kernel.peer.number,
			ino:   ino,
			block: c.rng.IntN(blocksPerFile),
			order: c.lastWriteNumber,
		}
		writes = append(writes, w)
		c.kernel.write(w)
		c.checker.lastLocalWrite[localKey{w.mount, blockKey{ino, w.block}}] = w
		if c.chance(3) {
			c.sleep(c.between(0, 5*time.Millisecond))
		}
	}

	c.kernel.sleepInTransit()
	entry := c.kernel.peer.flush(ino)
	c.kernel.sleepInTransit()
	c.end(call, entry)

	for _, w := range writes {
		if w = w.last(); w.index == 0 {
			if entry != nil || c.kernel.peer.files[ino] == nil {
				c.checker.fail("%v: closed, and not committed", call)
			}
			continue
		}
		c.checker.raiseFloor(blockKey{ino, w.block}, w.index)
	}
}

func (c *client) read(at entryKey) {
	call := c.begin("read %d/%s", at.dir, at.name)
	ino := c.open(call, at)
	defer c.kernel.openFile(ino)()
	call = c.keepOpen(call, ino)
	var ownWrites [blocksPerFile]*blockWrite
	for b := range blocksPerFile {
		ownWrites[b] = c.checker.lastLocalWrite[localKey{c.kernel.peer.number, blockKey{ino, b}}]
	}

	if ino != 0 {
		if got, ok := c.kernel.read(ino); ok {
			for b, v := range got {
				seen := observation{blockKey{ino, b}, v.index, v.write}
				call.observations = append(call.observations, seen)
				c.checker.checkOwnWrites(call, c.kernel.peer.number, seen, ownWrites[b])
			}
		}
	}
	c.end(call, nil)
}
