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
	{RestWithNames, Options{Guard: true, OldFiles: true, IdleMounts: true}, raceFixture.removalDuringRest},
}

func TestScriptedRacesFailOnlyWithBrokenRule(t *testing.T) {
	for _, script := range raceScripts {
		t.Run(string(script.rule), func(t *testing.T) {
			opts := script.opts
			opts.InjectFaults = true
			opts.Length = time.Second
			opts.script = func(s *sim) { runRaceScript(s, script.play) }

			for opts.Seed = range 20 {
				opts.Break = NoBrokenRule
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

// raceFixture has two files in one directory, which the local mount has not used yet.
type raceFixture struct {
	*kernel       // of the local mount
	local, remote *client
	first, second entryKey
}

func runRaceScript(s *sim, race func(raceFixture)) {
	s.runningCalls++
	k := s.peers[0].kernel
	dir := directories[1]
	f := raceFixture{
		k,
		&client{sim: s, kernel: k},
		&client{sim: s, kernel: s.peers[1].kernel},
		entryKey{dir, "a"},
		entryKey{dir, "b"},
	}

	f.remote.create(f.first)
	f.remote.create(f.second)
	s.sleep(time.Second)
	race(f)
	s.runningCalls--
}

func (f raceFixture) waitUntil(done func() bool) {
	for !done() {
		f.sleep(time.Millisecond)
	}
}

// startInBackground starts fn, and returns a function that waits for its end.
func (f raceFixture) startInBackground(fn func()) (wait func()) {
	done := false
	f.start(func() { fn(); done = true })
	return func() { f.waitUntil(func() bool { return done }) }
}

// removeWhileCutOff cuts the peer off while the other mount removes the second file. That causes no notify.
func (f raceFixture) removeWhileCutOff() {
	f.isolate(len(f.peers), f.peer.number, true, true)
	f.start(func() {
		f.remote.unlink(f.second)
		f.peer.unfreeze()
		f.sleep(time.Second)
		clear(f.cut)
	})
}

// The daemon freezes between a listing and a look-up of its first name. The kernel enters the second name only under
// the next lease.
func (f raceFixture) lateListing() {
	dir := f.first.dir
	f.checkPermission(dir)
	f.lock(f.dirLocks[dir], false)
	stamp := f.stamp()
	reply := f.peer.readdirplus(dir)

	f.peer.freeze()
	f.removeWhileCutOff()
	f.start(func() { f.local.stat(f.first) })
	f.sleep(time.Millisecond)
	f.cacheEntries(dir, reply, stamp)
	f.unlock(f.dirLocks[dir], false)
	f.local.write(f.second)
}

// runBehindLockedPage calls request while a file has a new mtime and a page that stays locked until the next lease.
func (f raceFixture) runBehindLockedPage(at entryKey, request func()) {
	f.local.write(at)
	n := f.inodes[f.names[at].ino]
	defer n.open()()
	f.sleep(time.Second)
	f.lock(&n.folio, true)
	wait := f.startInBackground(request)
	f.sleep(coherence.DeliverySlack)

	f.removeWhileCutOff()
	f.waitUntil(func() bool { return f.peer.lostLeases > 0 && f.peer.hasLease })
	f.unlock(&n.folio, true)
	wait()
	f.local.stat(f.second)
}

func (f raceFixture) listingBehindPage() {
	f.runBehindLockedPage(f.first, func() { f.local.list(f.first.dir) })
}

func (f raceFixture) lookupBehindPage() {
	f.runBehindLockedPage(f.second, func() { f.local.stat(f.second) })
}

// A leader is cut off, and does not learn of its successor.
func (f raceFixture) statAtOldLeader() {
	f.elect(f.peer)
	f.sleep(time.Second)
	f.isolate(len(f.peers), f.peer.number, true, true)
	f.remote.unlink(f.first)
	f.after(time.Second, func() { clear(f.cut) })
	f.local.stat(f.first)
}

func (f raceFixture) statWhileFrozen() {
	f.local.stat(f.first)
	f.peer.freeze()
	f.remote.unlink(f.first)
	f.after(time.Second, f.peer.unfreeze)
	f.local.stat(f.first)
}

func (f raceFixture) readAfterSnapshot() {
	f.remote.write(f.first)
	f.local.read(f.first)
	f.peer.freeze()
	f.peer.needsSnapshot = true
	f.remote.write(f.first)
	f.remote.write(f.first)
	f.peer.unfreeze()
	f.local.read(f.first)
}

func (f raceFixture) statAfterSnapshot() {
	f.local.stat(f.first)
	f.peer.freeze()
	f.peer.needsSnapshot = true
	f.after(coherence.DeliverySlack, f.peer.unfreeze)
	f.start(func() { f.remote.chmodDir(directories[0]) })
	f.remote.unlink(f.first)
	f.local.stat(f.first)
}

// slowLookup looks up the first file, and calls beforeReply before the kernel gets the reply.
func (f raceFixture) slowLookup(beforeReply func(nameReply)) {
	stamp := f.stamp()
	r := f.peer.lookup(f.first.dir, f.first.name, forPath)
	beforeReply(r)
	f.addLookup(r.ino, r.attr, stamp)
	f.names[f.first] = &dentry{ino: r.ino, version: r.version, until: f.peer.clock() + r.valid, epoch: f.epoch}
}

func (f raceFixture) notifyBeforeReply() {
	wait := f.startInBackground(func() { f.remote.chmod(f.first) })
	f.slowLookup(func(nameReply) { f.sleep(coherence.DeliverySlack) })
	wait()
	f.local.stat(f.first)
}

func (f raceFixture) evictionBeforeReply() {
	f.slowLookup(func(r nameReply) {
		f.local.stat(f.first)
		f.remote.chmod(f.first)
		f.evict(r.ino)
	})
	f.local.stat(f.first)
}

// The kernel learns of a new file by a second name, which is gone when the daemon answers the create. Then a notify
// overtakes that reply.
func (f raceFixture) knownBeforeCreated() {
	at, secondName := entryKey{directories[0], "c"}, entryKey{directories[1], "c"}
	f.lock(f.dirLocks[at.dir], true)
	unhold := f.peer.hold(at.dir)
	entry := f.peer.propose(&change{kind: opCreate, dir: at.dir, name: at.name})

	f.remote.link(at, secondName)
	f.local.stat(secondName)
	f.remote.unlink(secondName)
	f.waitUntil(func() bool { return f.peer.mount.IsClean(coherence.Attr(entry.ino)) })
	f.peer.lookups[entry.ino]++
	attr := f.peer.createdAttrs(entry)
	until := f.peer.replyValidity(coherence.Entry(at.dir, at.name))
	unhold()

	f.remote.chmod(at)
	f.addLookup(entry.ino, attr, requestStamp{})
	f.names[at] = &dentry{ino: entry.ino, version: entry.effect.Index, until: until, epoch: f.epoch}
	f.unlock(f.dirLocks[at.dir], true)
	f.local.stat(at)
}

// A look-up has read the name, and waits for the attributes until the next lease.
func (f raceFixture) lookupAcrossLeases() {
	ino := f.history.versionAt(coherence.Entry(f.second.dir, f.second.name), f.peer.applied).ino
	f.checkPermission(f.second.dir)
	applied := f.peer.applied
	f.start(func() { f.remote.chmod(f.second) })
	f.waitUntil(func() bool { return f.peer.applied > applied })
	f.removeWhileCutOff()
	f.waitUntil(func() bool { return f.peer.mount.Read(coherence.Attr(ino)).At != applied })
	f.local.stat(f.second)
	f.local.stat(f.second)
}

// The other mount removes a long name, whose notify cannot get the lock of the directory.
func (f raceFixture) removalBehindLock() {
	f.local.stat(f.first)
	lock := f.dirLocks[f.first.dir]
	f.lock(lock, true)
	f.remote.unlink(f.first)
	f.after(time.Second, func() { f.unlock(lock, true) })
	f.local.stat(f.first)
}

func (f raceFixture) removalOfOpenFile() {
	f.local.stat(f.first)
	defer f.inodes[f.names[f.first].ino].open()()
	f.removalBehindLock()
}

func (f raceFixture) removalDuringRest() {
	f.local.stat(f.first)
	f.waitUntil(func() bool { return !f.peer.hasLease })
	f.remote.unlink(f.first)
	f.local.stat(f.first)
}
