package sim

import (
	"testing"
	"time"

	"dfs/fs/coherence"
)

// Random programs need hundreds of histories to show some broken rules, and each change of the simulator shifts their
// seeds. Scripts bring about these races directly.
var raceScripts = []struct {
	rule BrokenRule
	opts Options
	play func(raceFixture)
}{
	{NoGate, Options{}, raceFixture.lateListing},
	{NoGate, Options{Guard: true}, raceFixture.lateListing},
	{NoGate, Options{OldKernel: true}, raceFixture.lateListing},
	{NameOpenFiles, Options{}, raceFixture.listingBehindPage},
	{NameOpenFiles, Options{OldKernel: true}, raceFixture.lookupBehindPage},
	{NoQuorumRound, Options{}, raceFixture.statAtOldLeader},
	{NoGuard, Options{Guard: true, SlowNames: true}, raceFixture.statWhileFrozen},
	{TrustMtime, Options{}, raceFixture.readAfterSnapshot},
	{DropAtOnce, Options{OldKernel: true}, raceFixture.statAfterSnapshot},
	{NoRetry, Options{}, raceFixture.notifyBeforeReply},
	{NoEvictions, Options{}, raceFixture.evictionBeforeReply},
	{AlwaysFresh, Options{}, raceFixture.knownBeforeCreated},
	{ValidTooEarly, Options{OldKernel: true}, raceFixture.lookupAcrossLeases},
	{NoEvict, Options{Guard: true, OldFiles: true}, raceFixture.removalBehindLock},
	{KeepUsedNames, Options{Guard: true, OldFiles: true}, raceFixture.removalOfOpenFile},
	{RestWithNames, Options{Guard: true, OldFiles: true, Rests: true}, raceFixture.removalDuringRest},
}

func TestScriptedRacesFailOnlyWithBrokenRule(t *testing.T) {
	for _, script := range raceScripts {
		t.Run(string(script.rule), func(t *testing.T) {
			opts := script.opts
			opts.Rough = true
			opts.Length = time.Second
			opts.script = func(s *sim) { runRaceScript(s, script.play) }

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

// raceFixture has two files in one directory, which the mount of the peer p has not used yet.
type raceFixture struct {
	*kernel       // of p
	here, other   *client
	first, second entryKey
}

func runRaceScript(s *sim, play func(raceFixture)) {
	s.busy++
	k := s.peers[0].kernel
	dir := directories[1]
	c := raceFixture{
		k,
		&client{sim: s, k: k},
		&client{sim: s, k: s.peers[1].kernel},
		entryKey{dir, "a"},
		entryKey{dir, "b"},
	}

	c.other.create(c.first)
	c.other.create(c.second)
	s.sleep(time.Second)
	play(c)
	s.busy--
}

func (c raceFixture) waitUntil(done func() bool) {
	for !done() {
		c.sleep(time.Millisecond)
	}
}

// startInBackground starts fn, and returns a function that waits for its end.
func (c raceFixture) startInBackground(fn func()) (wait func()) {
	done := false
	c.start(func() { fn(); done = true })
	return func() { c.waitUntil(func() bool { return done }) }
}

// removeWhileCutOff cuts the peer off while the other mount removes the second file. That causes no notify.
func (c raceFixture) removeWhileCutOff() {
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
func (c raceFixture) lateListing() {
	dir := c.first.dir
	c.checkPermission(dir)
	c.lock(c.dirs[dir], false)
	asked := c.stamp()
	reply := c.p.readdirplus(dir)

	c.p.freeze()
	c.removeWhileCutOff()
	c.start(func() { c.here.stat(c.first) })
	c.sleep(time.Millisecond)
	c.cacheEntries(dir, reply, asked)
	c.unlock(c.dirs[dir], false)
	c.here.write(c.second)
}

// runBehindLockedPage calls ask while a file has a new mtime and a page that stays locked until the next lease.
func (c raceFixture) runBehindLockedPage(at entryKey, ask func()) {
	c.here.write(at)
	n := c.inodes[c.names[at].ino]
	defer n.open()()

	c.sleep(time.Second)
	c.lock(&n.folio, true)
	wait := c.startInBackground(ask)
	c.sleep(coherence.DeliverySlack)

	c.removeWhileCutOff()
	c.waitUntil(func() bool { return c.p.losses > 0 && c.p.held })
	c.unlock(&n.folio, true)
	wait()
	c.here.stat(c.second)
}

func (c raceFixture) listingBehindPage() {
	c.runBehindLockedPage(c.first, func() { c.here.list(c.first.dir) })
}

func (c raceFixture) lookupBehindPage() {
	c.runBehindLockedPage(c.second, func() { c.here.stat(c.second) })
}

// A leader is cut off, and does not learn of its successor.
func (c raceFixture) statAtOldLeader() {
	c.elect(c.p)
	c.sleep(time.Second)
	c.isolate(len(c.peers), c.p.n, true, true)
	c.other.unlink(c.first)
	c.after(time.Second, func() { clear(c.cut) })
	c.here.stat(c.first)
}

func (c raceFixture) statWhileFrozen() {
	c.here.stat(c.first)
	c.p.freeze()
	c.other.unlink(c.first)
	c.after(time.Second, c.p.unfreeze)
	c.here.stat(c.first)
}

func (c raceFixture) readAfterSnapshot() {
	c.other.write(c.first)
	c.here.read(c.first)
	c.p.freeze()
	c.p.behind = true
	c.other.write(c.first)
	c.other.write(c.first)
	c.p.unfreeze()
	c.here.read(c.first)
}

func (c raceFixture) statAfterSnapshot() {
	c.here.stat(c.first)
	c.p.freeze()
	c.p.behind = true
	c.after(coherence.DeliverySlack, c.p.unfreeze)
	c.start(func() { c.other.chmodDir(directories[0]) })
	c.other.unlink(c.first)
	c.here.stat(c.first)
}

// slowLookup looks up the first file, and calls meanwhile before the kernel gets the reply.
func (c raceFixture) slowLookup(meanwhile func(nameReply)) {
	asked := c.stamp()
	r := c.p.lookup(c.first.dir, c.first.name, forPath)
	meanwhile(r)
	c.addLookup(r.ino, r.attr, asked)
	c.names[c.first] = &dentry{ino: r.ino, version: r.version, until: c.p.clock() + r.valid, epoch: c.epoch}
}

func (c raceFixture) notifyBeforeReply() {
	wait := c.startInBackground(func() { c.other.chmod(c.first) })
	c.slowLookup(func(nameReply) { c.sleep(coherence.DeliverySlack) })
	wait()
	c.here.stat(c.first)
}

func (c raceFixture) evictionBeforeReply() {
	c.slowLookup(func(r nameReply) {
		c.here.stat(c.first)
		c.other.chmod(c.first)
		c.evict(r.ino)
	})
	c.here.stat(c.first)
}

// The kernel learns of a new file by a second name, which is gone when the daemon answers the create. Then a notify
// overtakes that reply.
func (c raceFixture) knownBeforeCreated() {
	at, former := entryKey{directories[0], "c"}, entryKey{directories[1], "c"}
	c.lock(c.dirs[at.dir], true)
	free := c.p.hold(at.dir)
	did := c.p.propose(&change{kind: opCreate, dir: at.dir, name: at.name})

	c.other.link(at, former)
	c.here.stat(former)
	c.other.unlink(former)
	c.waitUntil(func() bool { return c.p.mount.IsClean(coherence.Attr(did.ino)) })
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
func (c raceFixture) lookupAcrossLeases() {
	ino := c.world.at(coherence.Entry(c.second.dir, c.second.name), c.p.applied).ino
	c.checkPermission(c.second.dir)
	applied := c.p.applied
	c.start(func() { c.other.chmod(c.second) })
	c.waitUntil(func() bool { return c.p.applied > applied })
	c.removeWhileCutOff()
	c.waitUntil(func() bool { return c.p.mount.Read(coherence.Attr(ino)).At != applied })
	c.here.stat(c.second)
	c.here.stat(c.second)
}

// The other mount removes a long name, whose notify cannot get the lock of the directory.
func (c raceFixture) removalBehindLock() {
	c.here.stat(c.first)
	lock := c.dirs[c.first.dir]
	c.lock(lock, true)
	c.other.unlink(c.first)
	c.after(time.Second, func() { c.unlock(lock, true) })
	c.here.stat(c.first)
}

func (c raceFixture) removalOfOpenFile() {
	c.here.stat(c.first)
	defer c.inodes[c.names[c.first].ino].open()()
	c.removalBehindLock()
}

func (c raceFixture) removalDuringRest() {
	c.here.stat(c.first)
	c.waitUntil(func() bool { return !c.p.held })
	c.other.unlink(c.first)
	c.here.stat(c.first)
}
