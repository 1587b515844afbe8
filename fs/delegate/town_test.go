package delegate_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/fault"
	"dfs/cluster/lease"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
)

// town is several mounts of one drive, with the leader's leases and releases, in virtual time. All replicas are one, so
// that entries are applied everywhere at once. But each mount acknowledges them at its own pace.
type town struct {
	t      *testing.T
	r      *rand.Rand
	begun  time.Time
	mounts []*resident
	local  *metatest.Local

	mu       sync.Mutex
	released uint64
	changed  chan struct{} // closed when released has grown
	acquires int
}

// resident is one mount: kernel, file system, delegations and coherence.
type resident struct {
	*kernel
	town   *town
	log    *townLog
	driver *coherence.Driver
	m      *delegate.Manager

	// Guarded by town.mu.
	holds bool // the leader waits for it
	end   time.Duration
	cut   bool // it hears nobody, and nobody hears it
}

func (w *town) now() time.Duration { return time.Since(w.begun) + time.Hour }

// nap sleeps for up to d.
func (w *town) nap(d time.Duration) {
	time.Sleep(time.Duration(w.number(int64(d))))
}

func (w *town) number(n int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.r.Int64N(n)
}

// source returns the random numbers of a mount's program.
func (w *town) source(seed uint64, mount int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(mount+7)))
}

// forgetLooks lets all mounts take again what others have just recalled.
func (w *town) forgetLooks() {
	for _, p := range w.mounts {
		p.m.ForgetLooks()
	}
}

func (w *town) index() uint64 {
	v, _ := w.local.At(0)
	defer v.Close()
	return v.Index()
}

// release releases what all holders have acknowledged.
func (w *town) release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	least := w.index()
	for _, p := range w.mounts {
		if p.holds {
			least = min(least, p.driver.Acked().Prefix)
		}
	}
	if least > w.released {
		w.released = least
		close(w.changed)
		w.changed = make(chan struct{})
	}
}

// townLog is the log as one mount sees it.
type townLog struct {
	*log
	p *resident
}

func (l *townLog) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	r, err := l.ApplyEarly(ctx, op)
	if _, take := op.(meta.Acquire); take && err == nil {
		l.p.town.mu.Lock()
		l.p.town.acquires++
		l.p.town.mu.Unlock()
	}
	index := r.Index
	if err != nil { // a refusal shows earlier changes
		index = l.p.town.index()
	}
	if late := l.Released(ctx, index); err == nil {
		err = late
	}
	return r, err
}

func (l *townLog) ApplyEarly(ctx context.Context, op meta.Op) (meta.Result, error) {
	if err := l.reach(ctx); err != nil {
		return meta.Result{}, err
	}
	return l.Local.Apply(ctx, op)
}

func (l *townLog) ApplyUnder(ctx context.Context, _ uint64, op meta.Op) (meta.Result, error) {
	return l.ApplyEarly(ctx, op)
}

func (l *townLog) ApplyBatch(ctx context.Context, b meta.Batch) ([]meta.Failure, error) {
	if err := l.reach(ctx); err != nil {
		return nil, err
	}
	return l.Local.ApplyBatch(b)
}

func (l *townLog) Released(ctx context.Context, index uint64) error {
	for w := l.p.town; ; {
		w.mu.Lock()
		done, changed := w.released >= index, w.changed
		w.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fault.Because("released", fault.Timeout, ctx.Err())
		}
	}
}

// reach returns when a request has reached the leader.
func (l *townLog) reach(ctx context.Context) error {
	for w := l.p.town; ; {
		w.nap(5 * time.Millisecond)
		w.mu.Lock()
		slow, cut := w.r.IntN(10) == 0, l.p.cut
		w.mu.Unlock()
		if ctx.Err() != nil {
			return fault.Because("propose", fault.Timeout, ctx.Err())
		}
		if slow {
			w.nap(200 * time.Millisecond)
		}
		if !cut {
			return nil
		}
	}
}

// tell passes the entries of the log to a mount.
type tell struct{ p *resident }

func (f tell) Applied(e state.Applied) {
	both{follow{f.p.m}, f.p.driver}.Applied(e)
}
func (tell) Reset(uint64) {}

func newTown(t *testing.T, seed uint64, mounts int) *town {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: mounts})
	must(t, err)
	w := &town{t: t, r: rand.New(rand.NewPCG(seed, 1)), begun: time.Now(), local: local, changed: make(chan struct{})}
	blocks := fstest.NewBlocks()
	for i := range mounts {
		l, err := local.Join(uint64(100+i), i)
		must(t, err)
		p := &resident{town: w, holds: true}
		p.log = &townLog{&log{Local: l}, p}
		p.driver = coherence.NewDriver(w.index(), coherence.Options{
			Session: l.Session(), Views: l.At, Now: w.now, WhenCutOff: coherence.Wait,
			Acked:  func(lease.Seen) {},
			Rejoin: func() {},
		})
		j, _, err := journal.Open(t.TempDir(), l.Session(), journal.Options{Boot: on("this")})
		must(t, err)
		p.m = delegate.New(p.log, p.driver, delegate.Options{
			Session: l.Session(), Peer: l.Peers()[i], Recall: w.recall, Journal: j,
			InUse:       func(ino meta.Ino) bool { return p.fs.InUse(ino) },
			FlushClosed: func() { p.fs.FlushClosed() },
		})
		o := options(p.m, l.Session(), j)
		o.Boot, o.Recall = w.now, w.recall
		fs := vfs.New(p.m, blocks, p.m, o)
		p.kernel = newKernel(w, fs)
		switch seed % 4 {
		case 0: // an old kernel
			p.driver.Attach(p.kernel, false, nil)
		case 1:
			p.driver.Attach(p.kernel, true, nil)
		default:
			p.driver.Attach(p.kernel, true, watchful{})
		}
		w.mounts = append(w.mounts, p)
	}
	for _, p := range w.mounts {
		local.Machine().Subscribe(tell{p})
	}
	return w
}

// watchful is a guard that has nothing to do, because no process here stops while its kernel goes on. It lets kernels
// cache names for ten seconds.
type watchful struct{}

func (watchful) Watch(time.Duration) {}
func (watchful) Working() bool       { return true }

// recall asks the mount of a session for an inode.
func (w *town) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	w.nap(3 * time.Millisecond)
	p := w.mounts[session-100]
	w.mu.Lock()
	cut := p.cut
	w.mu.Unlock()
	if cut {
		<-ctx.Done()
		return ctx.Err()
	}
	return p.fs.AnswerRecall(ctx, ino)
}

// lead renews leases, releases changes, and ends the delegations of mounts without a lease.
func (w *town) lead(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(2 * time.Millisecond)
		now := w.now()
		for i, p := range w.mounts {
			w.mu.Lock()
			cut, holds, over := p.cut, p.holds, p.end != 0 && now > p.end+lease.Slack
			if over {
				p.holds, p.end = false, 0
			}
			w.mu.Unlock()
			if over {
				if _, err := p.log.Local.Apply(ctx, meta.EndDelegation{Session: uint64(100 + i)}); err != nil {
					panic(err)
				}
			}
			if cut || over {
				continue
			}
			if !holds { // it enters the wait set, and gets a lease when it has caught up
				w.mu.Lock()
				p.holds = true
				w.mu.Unlock()
				continue
			}
			if p.driver.Acked().Prefix < w.index() && p.end == 0 {
				continue
			}
			w.mu.Lock()
			p.end = now + lease.Length
			w.mu.Unlock()
			p.driver.Leased(now + lease.Length)
		}
		w.release()
		for _, p := range w.mounts {
			w.mu.Lock()
			cut, upto := p.cut, w.released
			w.mu.Unlock()
			if !cut {
				p.driver.Released(lease.NewSeen(upto, nil))
			}
		}
	}
}

// kernel is a kernel that caches names. For a request it locks the directory until it has the reply.
type kernel struct {
	town *town
	fs   *vfs.FS

	mu    sync.Mutex
	epoch int
	known map[meta.Ino]int
	names map[place]dentry
	locks map[meta.Ino]chan struct{}
}

type place struct {
	dir  meta.Ino
	name string
}

type dentry struct {
	ino   meta.Ino // 0: there is no such name
	until time.Duration
	epoch int
}

func newKernel(w *town, fs *vfs.FS) *kernel {
	return &kernel{
		town: w, fs: fs,
		known: map[meta.Ino]int{}, names: map[place]dentry{}, locks: map[meta.Ino]chan struct{}{},
	}
}

func (k *kernel) lock(dir meta.Ino) (unlock func()) {
	k.mu.Lock()
	c := k.locks[dir]
	if c == nil {
		c = make(chan struct{}, 1)
		k.locks[dir] = c
	}
	k.mu.Unlock()
	c <- struct{}{}
	return func() { <-c }
}

func (k *kernel) Add(ino meta.Ino)  { k.count(ino, 1) }
func (k *kernel) Drop(ino meta.Ino) { k.count(ino, -1) }
func (k *kernel) count(ino meta.Ino, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known[ino] += n
}

func (k *kernel) Has(ino meta.Ino) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known[ino] > 0 || ino == meta.Root
}

func (k *kernel) InvalAttrNow(meta.Ino) bool              { return true }
func (k *kernel) InvalInode(meta.Ino, int64, int64) error { return nil }
func (k *kernel) Moved(meta.Ino)                          {}
func (k *kernel) Remembered() []meta.Ino                  { return nil }

func (k *kernel) InvalEntry(dir meta.Ino, name string) error {
	k.town.nap(50 * time.Millisecond)
	defer k.lock(dir)()
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.names, place{dir, name})
	return nil
}

func (k *kernel) ExpireNames() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.epoch++
	return nil
}

func (k *kernel) cached(p place) (dentry, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	d, there := k.names[p]
	return d, there && d.epoch == k.epoch && k.town.now() < d.until
}

// land stores a reply after its way to the kernel. A validity begins only then.
func (k *kernel) land(p place, e vfs.Entry, epoch int) dentry {
	left := k.fs.Remaining(e.EntryUntil)
	k.town.nap(2 * time.Millisecond)
	d := dentry{e.Inode.Ino, k.town.now() + left, epoch}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.names[p] = d
	return d
}

func (k *kernel) era() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.epoch
}

// look looks a name up. The caller has locked the directory.
func (k *kernel) look(ctx context.Context, p place) (meta.Ino, error) {
	if d, ok := k.cached(p); ok {
		return d.ino, nil
	}
	epoch := k.era()
	e, err := k.fs.Lookup(ctx, p.dir, p.name, k)
	if err != nil {
		return 0, err
	}
	return k.land(p, e, epoch).ino, nil
}

func (k *kernel) forget(names ...place) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range names {
		delete(k.names, p)
	}
}

// do carries out an operation of a program on a directory. An error means that the outcome is unknown.
func (k *kernel) do(ctx context.Context, dir meta.Ino, o *call) error {
	p := place{dir, o.Name}
	if o.Do == statName {
		if d, ok := k.cached(p); ok { // without a lock
			o.There, o.Ino = d.ino != 0, uint64(d.ino)
			return nil
		}
	}
	defer k.lock(dir)()
	ino, err := k.look(ctx, p)
	if err != nil {
		return err
	}
	o.There = ino != 0
	switch {
	case o.Do == statName:
		o.Ino = uint64(ino)
	case o.Do == createName:
		if o.There = ino == 0; !o.There {
			return nil
		}
		epoch := k.era()
		e, opened, err := k.fs.Create(ctx, vfs.Caller{}, dir, o.Name, 0o644, vfs.Mode{Write: true, Excl: true}, k)
		if errors.Is(err, fault.Exist) {
			o.There = false
			k.forget(p)
			return nil
		}
		if err != nil {
			return err
		}
		o.Ino = uint64(e.Inode.Ino)
		k.land(p, e, epoch)
		_, _ = k.fs.Write(ctx, opened.Handle, 0, make([]byte, 1000), false)
		_ = k.fs.Flush(ctx, opened.Handle)
		k.fs.Release(opened.Handle)
	case ino == 0:
	case o.Do == unlinkName:
		err := k.fs.Unlink(ctx, dir, o.Name)
		if o.There = err == nil; !o.There && !errors.Is(err, fault.NotExist) {
			return err
		}
		k.forget(p)
	case o.Do == renameName:
		to := place{dir, o.To}
		if _, err := k.look(ctx, to); err != nil {
			return err
		}
		err := k.fs.Rename(ctx, dir, o.Name, dir, o.To, 0)
		if o.There = err == nil; !o.There {
			k.forget(p, to)
			if !errors.Is(err, fault.NotExist) {
				return err
			}
			return nil
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		k.names[to] = k.names[p]
		delete(k.names, p)
	}
	return nil
}

// call is an operation of a program with its answer.
type call struct {
	Do           verb
	Name, To     string
	Call, Return int64
	There        bool   // the name existed; for a create: it did not
	Ino          uint64 // of a stat or create
}

type verb string

const (
	statName   verb = "stat"
	createName verb = "create"
	unlinkName verb = "unlink"
	renameName verb = "rename"
)

var names = []string{"a", "b", "c"}

// drive is the inodes under the names.
type drive [3]uint64

// step returns the state after c, and whether c can have its answer in s.
func (s drive) step(c call) (drive, bool) {
	i := slices.Index(names, c.Name)
	there := s[i] != 0
	switch c.Do {
	case statName:
		return s, s[i] == c.Ino
	case createName:
		if c.There {
			s[i] = c.Ino
		}
		return s, there != c.There
	case renameName:
		if there {
			s[slices.Index(names, c.To)] = s[i]
			s[i] = 0
		}
	case unlinkName:
		s[i] = 0
	}
	return s, there == c.There
}

// explain looks for an order of all calls in which each one takes effect between its begin and its end, and every
// answer is right. If there is none, it returns where the longest order ends.
func explain(programs [][]call) (stuck string) {
	longest := 0
	type at struct {
		done  [4]int
		state drive
	}
	seen := map[at]bool{}
	for todo := []at{{}}; len(todo) > 0; {
		now := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		first, left := int64(math.MaxInt64), false // the first end of a call that is not done
		for i, p := range programs {
			if now.done[i] < len(p) {
				first, left = min(first, p[now.done[i]].Return), true
			}
		}
		if !left {
			return ""
		}
		if n := now.done[0] + now.done[1] + now.done[2]; n > longest {
			longest, stuck = n, fmt.Sprint("names: ", now.state)
			for i, p := range programs {
				d := now.done[i]
				stuck += fmt.Sprintf("\n%d: %+v | %+v", i, p[max(0, d-3):d], p[d:min(d+3, len(p))])
			}
		}
		for i, p := range programs {
			if now.done[i] == len(p) || p[now.done[i]].Call > first {
				continue
			}
			next := now
			var ok bool
			next.state, ok = now.state.step(p[now.done[i]])
			next.done[i]++
			if ok && !seen[next] {
				seen[next] = true
				todo = append(todo, next)
			}
		}
	}
	return stuck
}

// program makes operations in bursts, so that its mount acquires the directory.
func (p *resident) program(ctx context.Context, r *rand.Rand, dir meta.Ino, bursts int) (ops []call) {
	p.Add(dir)
	for range bursts {
		time.Sleep(time.Duration(r.Int64N(int64(3 * time.Second))))
		for range 4 + r.IntN(16) {
			o := call{Name: names[r.IntN(3)], Call: int64(p.town.now())}
			switch r.IntN(10) {
			case 0, 1, 2:
				o.Do = statName
			case 3, 4, 5, 6:
				o.Do = createName
			case 7, 8:
				o.Do = unlinkName
			case 9:
				o.Do = renameName
				for o.To = o.Name; o.To == o.Name; {
					o.To = names[r.IntN(3)]
				}
			}
			if err := p.do(ctx, dir, &o); err == nil {
				o.Return = int64(p.town.now())
			} else if o.Do == statName {
				continue
			} else if ctx.Err() == nil {
				p.town.t.Errorf("%s %s: %v", o.Do, o.Name, err)
			}
			ops = append(ops, o)
			time.Sleep(time.Duration(r.Int64N(int64(20 * time.Millisecond))))
		}
	}
	return ops
}

// seeds returns the number of histories: more with DFS_SOAK.
func seeds() int {
	if os.Getenv("DFS_SOAK") != "" {
		return 500
	}
	return 8
}

// Mounts take one directory from each other while programs work in it. No answer contradicts another.
func TestAcquiredDirectoriesAreLinearizable(t *testing.T) {
	acquires := 0
	for seed := range uint64(seeds()) {
		synctest.Test(t, func(t *testing.T) { acquires += playTown(t, seed) })
	}
	if acquires < 2*seeds() {
		t.Errorf("only %d acquisitions", acquires)
	}
}

func playTown(t *testing.T, seed uint64) int {
	w := newTown(t, seed, 2+int(seed%2))
	w.begin()
	d := old(t, w.mounts[0].log, 0)
	programs := make([][]call, len(w.mounts))
	var running sync.WaitGroup
	for i, p := range w.mounts {
		running.Go(func() { programs[i] = p.program(t.Context(), w.source(seed, i), d, 12) })
	}
	over := make(chan struct{})
	var looks sync.WaitGroup
	looks.Go(func() {
		for {
			select {
			case <-over:
				return
			case <-time.After(500 * time.Millisecond):
			}
			w.forgetLooks()
		}
	})
	running.Wait()
	close(over)
	looks.Wait()
	if stuck := explain(programs); stuck != "" {
		t.Errorf("seed %d: no order explains all answers: %s", seed, stuck)
	}
	return w.acquires
}
