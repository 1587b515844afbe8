package sim

import (
	"testing"
	"time"

	"dfs/fs/coherence"
)

// Random programs need hundreds of histories to show some broken rules, and each change of the simulator shifts their
// seeds. Scripts bring about these races directly.
var scripts = []struct {
	rule BrokenRule
	opts Options
	play func(scene)
}{
	{NoGate, Options{}, scene.lateListing},
	{NoGate, Options{Guard: true}, scene.lateListing},
	{NoGate, Options{OldKernel: true}, scene.lateListing},
	{NameOpenFiles, Options{}, scene.listingBehindPage},
	{NameOpenFiles, Options{OldKernel: true}, scene.lookupBehindPage},
	{NoQuorumRound, Options{}, scene.statAtOldLeader},
	{NoGuard, Options{Guard: true, SlowNames: true}, scene.statWhileFrozen},
	{TrustMtime, Options{}, scene.readAfterSnapshot},
	{DropAtOnce, Options{OldKernel: true}, scene.statAfterSnapshot},
	{NoRetry, Options{}, scene.notifyBeforeReply},
	{NoEvictions, Options{}, scene.evictionBeforeReply},
	{AlwaysFresh, Options{}, scene.knownBeforeCreated},
	{ValidTooEarly, Options{OldKernel: true}, scene.lookupAcrossLeases},
	{NoEvict, Options{Guard: true, OldFiles: true}, scene.removalBehindLock},
	{KeepUsedNames, Options{Guard: true, OldFiles: true}, scene.removalOfOpenFile},
	{RestWithNames, Options{Guard: true, OldFiles: true, Rests: true}, scene.removalDuringRest},
}

func TestScriptedRaces(t *testing.T) {
	for _, script := range scripts {
		t.Run(string(script.rule), func(t *testing.T) {
			opts := script.opts
			opts.Rough = true
			opts.Length = time.Second
			opts.script = func(s *sim) { stage(s, script.play) }

			for opts.Seed = range 20 {
				opts.Break = Nothing
				if r := Run(opts); len(r.Faults) > 0 {
					t.Fatalf("seed %d, with the rule: %v", opts.Seed, r.Faults)
				}
				opts.Break = script.rule
				if r := Run(opts); len(r.Faults) > 0 {
					t.Logf("seed %d: %s", opts.Seed, r.Faults[0])
					return
				}
			}
			t.Error("every promise was kept without the rule")
		})
	}
}

// scene has two files in one directory, which the mount of the peer p has not used yet.
type scene struct {
	*kernel       // of p
	here, other   *client
	first, second entryKey
}

func stage(s *sim, play func(scene)) {
	s.busy++
	k := s.peers[0].kernel
	dir := directories[1]
	c := scene{k, &client{sim: s, k: k}, &client{sim: s, k: s.peers[1].kernel}, entryKey{dir, "a"}, entryKey{dir, "b"}}
	c.other.create(c.first)
	c.other.create(c.second)
	s.sleep(time.Second)
	play(c)
	s.busy--
}

func (c scene) await(done func() bool) {
	for !done() {
		c.sleep(time.Millisecond)
	}
}

// beside starts fn, and returns a function that waits for its end.
func (c scene) beside(fn func()) (wait func()) {
	done := false
	c.start(func() { fn(); done = true })
	return func() { c.await(func() bool { return done }) }
}

// removeUnheard cuts the peer off while the other mount removes the second file. That causes no notify.
func (c scene) removeUnheard() {
	c.isolate(len(c.peers), c.p.n, true, true)
	c.start(func() {
		c.other.unlink(c.second)
		c.p.unfreeze()
		c.sleep(time.Second)
		clear(c.cut)
	})
}

// The daemon freezes between a listing and a look-up of its first name. The kernel enters the second name only under
// the next lease.
func (c scene) lateListing() {
	dir := c.first.dir
	c.checkPermission(dir)
	c.lock(c.dirs[dir], false)
	asked := c.stamp()
	reply := c.p.readdirplus(dir)

	c.p.freeze()
	c.removeUnheard()
	c.start(func() { c.here.stat(c.first) })
	c.sleep(time.Millisecond)
	c.cacheEntries(dir, reply, asked)
	c.unlock(c.dirs[dir], false)
	c.here.write(c.second)
}

// behindPage calls ask while a file has a new mtime and a page that stays locked until the next lease.
func (c scene) behindPage(at entryKey, ask func()) {
	c.here.write(at)
	n := c.inodes[c.names[at].ino]
	defer n.open()()
	c.sleep(time.Second)
	c.lock(&n.folio, true)
	wait := c.beside(ask)
	c.sleep(coherence.DeliverySlack)
	c.removeUnheard()
	c.await(func() bool { return c.p.losses > 0 && c.p.held })
	c.unlock(&n.folio, true)
	wait()
	c.here.stat(c.second)
}

func (c scene) listingBehindPage() { c.behindPage(c.first, func() { c.here.list(c.first.dir) }) }

func (c scene) lookupBehindPage() { c.behindPage(c.second, func() { c.here.stat(c.second) }) }

// A leader is cut off, and does not learn of its successor.
func (c scene) statAtOldLeader() {
	c.elect(c.p)
	c.sleep(time.Second)
	c.isolate(len(c.peers), c.p.n, true, true)
	c.other.unlink(c.first)
	c.after(time.Second, func() { clear(c.cut) })
	c.here.stat(c.first)
}

func (c scene) statWhileFrozen() {
	c.here.stat(c.first)
	c.p.freeze()
	c.other.unlink(c.first)
	c.after(time.Second, c.p.unfreeze)
	c.here.stat(c.first)
}

func (c scene) readAfterSnapshot() {
	c.other.write(c.first)
	c.here.read(c.first)
	c.p.freeze()
	c.p.behind = true
	c.other.write(c.first)
	c.other.write(c.first)
	c.p.unfreeze()
	c.here.read(c.first)
}

func (c scene) statAfterSnapshot() {
	c.here.stat(c.first)
	c.p.freeze()
	c.p.behind = true
	c.after(coherence.DeliverySlack, c.p.unfreeze)
	c.start(func() { c.other.chmodDir(directories[0]) })
	c.other.unlink(c.first)
	c.here.stat(c.first)
}

// slowLookup looks up the first file, and calls meanwhile before the kernel gets the reply.
func (c scene) slowLookup(meanwhile func(nameReply)) {
	asked := c.stamp()
	r := c.p.lookup(c.first.dir, c.first.name, forPath)
	meanwhile(r)
	c.addLookup(r.ino, r.attr, asked)
	c.names[c.first] = &dentry{ino: r.ino, version: r.version, until: c.p.clock() + r.valid, epoch: c.epoch}
}

func (c scene) notifyBeforeReply() {
	wait := c.beside(func() { c.other.chmod(c.first) })
	c.slowLookup(func(nameReply) { c.sleep(coherence.DeliverySlack) })
	wait()
	c.here.stat(c.first)
}

func (c scene) evictionBeforeReply() {
	c.slowLookup(func(r nameReply) {
		c.here.stat(c.first)
		c.other.chmod(c.first)
		c.evict(r.ino)
	})
	c.here.stat(c.first)
}

// The kernel learns of a new file by a second name, which is gone when the daemon answers the create. Then a notify
// overtakes that reply.
func (c scene) knownBeforeCreated() {
	at, former := entryKey{directories[0], "c"}, entryKey{directories[1], "c"}
	c.lock(c.dirs[at.dir], true)
	free := c.p.hold(at.dir)
	did := c.p.propose(&change{kind: opCreate, dir: at.dir, name: at.name})

	c.other.link(at, former)
	c.here.stat(former)
	c.other.unlink(former)
	c.await(func() bool { return c.p.mount.IsClean(coherence.Attr(did.ino)) })
	c.p.lookups[did.ino]++
	attr := c.p.createdAttrs(did)
	until := c.p.replyValidity(coherence.Entry(at.dir, at.name))
	free()

	c.other.chmod(at)
	c.addLookup(did.ino, attr, requestStamp{})
	c.names[at] = &dentry{ino: did.ino, version: did.effect.Index, until: until, epoch: c.epoch}
	c.unlock(c.dirs[at.dir], true)
	c.here.stat(at)
}

// A look-up has read the name, and waits for the attributes until the next lease.
func (c scene) lookupAcrossLeases() {
	ino := c.world.at(coherence.Entry(c.second.dir, c.second.name), c.p.applied).ino
	c.checkPermission(c.second.dir)
	applied := c.p.applied
	c.start(func() { c.other.chmod(c.second) })
	c.await(func() bool { return c.p.applied > applied })
	c.removeUnheard()
	c.await(func() bool { return c.p.mount.Read(coherence.Attr(ino)).At != applied })
	c.here.stat(c.second)
	c.here.stat(c.second)
}

// The other mount removes a long name, whose notify cannot get the lock of the directory.
func (c scene) removalBehindLock() {
	c.here.stat(c.first)
	lock := c.dirs[c.first.dir]
	c.lock(lock, true)
	c.other.unlink(c.first)
	c.after(time.Second, func() { c.unlock(lock, true) })
	c.here.stat(c.first)
}

func (c scene) removalOfOpenFile() {
	c.here.stat(c.first)
	defer c.inodes[c.names[c.first].ino].open()()
	c.removalBehindLock()
}

func (c scene) removalDuringRest() {
	c.here.stat(c.first)
	c.await(func() bool { return !c.p.held })
	c.other.unlink(c.first)
	c.here.stat(c.first)
}
