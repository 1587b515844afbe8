package vfs

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// The log checks quotas for every op but Commit, whose writes were answered long before. So the mount checks each
// write. To the usage in the state it adds its charges: an upper bound of the bytes that it has accepted and that the
// state does not count yet. Each write is charged in full. Settling lowers the charges to the true numbers.

const (
	chargedMax  = 64 << 20 // all charges of a mount; a quota is passed by at most this for each mount
	settleEvery = 16 << 20 // new charges after which they are settled in the background
	settleTries = 3        // before a write is refused although other writes are under way
)

// charges is the account of this mount's writes below directories with a limit on bytes.
type charges struct {
	fs *FS

	turn     chan struct{} // a lock for settling
	settled  atomic.Uint64 // how often charges were lowered; changed under mu
	unlogged atomic.Uint64 // changes of files without a name that the log index may not show
	newest   atomic.Pointer[knownQuotas]

	mu    sync.Mutex
	files map[meta.Ino]*charge
	dirs  map[meta.Ino]int64 // sums, by the directory with the quota
	total int64
	fresh int64 // since the last settling began

	nameless map[meta.Ino]*nameless
}

// charge is the account of one file.
type charge struct {
	quotas  []meta.Quota
	bytes   int64
	writing int64 // the part of bytes that is not in the file's buffer yet
}

func newCharges(f *FS) charges {
	return charges{fs: f, turn: make(chan struct{}, 1), files: map[meta.Ino]*charge{}, dirs: map[meta.Ino]int64{},
		nameless: map[meta.Ino]*nameless{}}
}

// change adds bytes to a charge. The caller holds mu.
func (c *charges) change(file *charge, bytes int64) {
	file.bytes += bytes
	c.total += bytes
	for _, q := range file.quotas {
		c.dirs[q.Dir] += bytes
		if c.dirs[q.Dir] == 0 {
			delete(c.dirs, q.Dir)
		}
	}
}

// exceeded returns the outermost quota that has no room for more bytes, or nil. The caller holds mu.
func (c *charges) exceeded(quotas []meta.Quota, bytes int64) *meta.Quota {
	for i, q := range slices.Backward(quotas) {
		if q.Bytes+c.dirs[q.Dir]+bytes > q.MaxBytes {
			return &quotas[i]
		}
	}
	return nil
}

// add charges a file for a write. The caller holds mu, and must call written afterwards.
func (c *charges) add(ino meta.Ino, quotas []meta.Quota, bytes int64) {
	file := c.files[ino]
	if file == nil {
		file = &charge{}
		c.files[ino] = file
	}

	before := file.bytes
	c.change(file, -before) // the file may have been moved
	file.quotas = quotas
	c.change(file, before+bytes)
	file.writing += bytes
	c.fresh += bytes
}

// written ends a write for which bytes were charged.
func (c *charges) written(ino meta.Ino, bytes int64) {
	if bytes == 0 {
		return
	}
	c.mu.Lock()
	c.files[ino].writing -= bytes
	due := c.fresh >= settleEvery && len(c.turn) == 0
	if due {
		c.fresh = 0
	}
	c.mu.Unlock()
	if due {
		c.settleLater()
	}
}

func (c *charges) settleLater() {
	c.fs.tasks.run(func() {
		ctx, cancel := context.WithTimeout(context.Background(), logWaitMax)
		defer cancel()
		_ = c.settle(ctx, nil) // after an error the charges stay, and a later write settles them
	})
}

// chargeWrite returns fault.Quota unless the quotas of n have room for a write; off may be AtEnd. Otherwise it returns
// the charge, which the caller must pass to charges.written.
func (c *charges) chargeWrite(ctx context.Context, n *node, off, size int64) (int64, error) {
	return c.checkQuotas(ctx, n, off, size, true)
}

// checkQuotas returns fault.Quota unless the quotas of n have room for the holes in a range. If write is true, it also
// charges the file.
func (c *charges) checkQuotas(ctx context.Context, n *node, off, size int64, write bool) (charged int64, err error) {
	from, end := extent.Floor(off), extent.Ceil(off+size)
	need := end - from
	if off == AtEnd {
		need = extent.Ceil(size)
	}

	exact := off == AtEnd // need cannot be lowered
	for full, crowded := 0, 0; ; {
		seen := c.settled.Load()
		quotas, err := c.byteQuotas(ctx, n)
		if err != nil || len(quotas) == 0 {
			return 0, err
		}

		c.mu.Lock()
		stale := seen != c.settled.Load() // the usage may lack bytes that are no longer charged
		over := c.exceeded(quotas, need)
		final := over != nil && (full >= settleTries || (full > 0 && c.dirs[over.Dir] == 0))
		ok := !stale && over == nil && (!write || c.total+need <= chargedMax)
		if ok && write {
			c.add(n.ino, quotas, need)
			charged = need
		}
		c.mu.Unlock()

		switch {
		case ok:
			return charged, nil
		case stale:
		case over == nil:
			if err := c.settleCrowded(ctx, crowded); err != nil {
				return 0, err
			}
			crowded++
		case !exact:
			if need, err = c.fs.holes(ctx, n.ino, from, end, 0); err != nil || need == 0 {
				return 0, err // an overwrite needs no room
			}
			exact = true
		case final:
			return 0, fault.New("vfs write", fault.Quota, "directory %d may hold %d bytes", over.Dir, over.MaxBytes)
		default:
			err := c.settle(ctx, func(file *charge) bool {
				return slices.ContainsFunc(file.quotas, func(q meta.Quota) bool { return q.Dir == over.Dir })
			})
			if err != nil && (ctx.Err() != nil || c.fs.o.CutOff() != nil) { // else a flush failed, and stays charged
				return 0, err
			}
			full = full + 1
			exact = off == AtEnd
		}
	}
}

// settleCrowded lowers charges that have reached chargedMax. Each further try does more.
func (c *charges) settleCrowded(ctx context.Context, try int) error {
	if try == 0 {
		return c.settle(ctx, nil)
	}
	if try > settleTries && !clock.Sleep(ctx, time.Millisecond) { // for writes that are under way
		return fault.Because("wait for a flush", fault.EndOf(ctx), ctx.Err())
	}
	err := c.settle(ctx, func(*charge) bool { return true })
	if try < settleTries { // the flushes of other files may have made room
		return nil
	}
	return err
}

// byteQuotas returns the quotas that limit the bytes of n.
func (c *charges) byteQuotas(ctx context.Context, n *node) (quotas []meta.Quota, err error) {
	unlogged := c.unlogged.Load()
	index := c.fs.o.Applied()
	known := n.quotas.Load()
	if known != nil && known.index == index && (known.unlogged == unlogged || len(known.list) == 0) {
		return known.list, nil
	}

	var st meta.Inode
	err = c.fs.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err == nil {
			quotas, err = v.QuotasOf(st)
		}
		quotas = slices.DeleteFunc(quotas, func(q meta.Quota) bool { return q.MaxBytes == meta.NoLimit })
		return err
	})

	if len(quotas) > 0 && st.Nlink == 0 {
		err = c.noteNameless(st, quotas)
	} else if len(quotas) > 0 {
		c.named(n.ino)
	}
	if err != nil && !errors.Is(err, fault.NotExist) { // the flush reports a file that is gone
		return nil, err
	}

	known = &knownQuotas{index, unlogged, st.Tree, quotas}
	n.quotas.Store(known)
	if st.Nlink > 0 {
		c.newest.Store(known)
	}
	return quotas, nil
}

// knownQuotas is the result of byteQuotas at a log index.
type knownQuotas struct {
	index, unlogged uint64
	tree            meta.Ino
	list            []meta.Quota
}

// inheritQuotas saves a new file the reading of its quotas, if the last file has had the same.
func (c *charges) inheritQuotas(n *node, st meta.Inode) {
	if known := c.newest.Load(); known != nil && known.tree == st.Tree && st.Nlink > 0 {
		n.quotas.Store(known)
	}
}

// settle lowers the charges to the bytes that the state lacks, and brings queued removals into the state. It first
// flushes the files that the function flush selects; that function may be nil.
func (c *charges) settle(ctx context.Context, flush func(*charge) bool) (failed error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return fault.Because("wait for a flush", fault.EndOf(ctx), ctx.Err())
	}

	type refund struct {
		ino   meta.Ino
		bytes int64
		flush bool
	}

	c.mu.Lock()
	refunds := make([]refund, 0, len(c.files))
	for ino, file := range c.files {
		refunds = append(refunds, refund{ino, file.bytes - file.writing, flush != nil && flush(file)})
	}
	c.fresh = 0
	c.mu.Unlock()

	if flush != nil {
		c.fs.FlushClosed() // many at a time
	}
	for i, r := range refunds {
		n := c.fs.files.pinExisting(r.ino)
		if n == nil {
			continue
		}
		if r.flush && n.unflushed() {
			failed = cmp.Or(failed, c.fs.flushNode(ctx, n, flushOptions{skipRelease: true}))
		}
		refunds[i].bytes -= min(r.bytes, c.growth(n))
		c.fs.files.unpin(n)
	}

	// The charges may fall only when the state counts the bytes, so the queued ops must reach the log first.
	news := c.namelessNews(true)
	if c.fs.delegations != nil {
		if err := c.fs.delegations.WaitLogged(ctx); err != nil {
			return err
		}
	}
	if err := c.countNameless(ctx, news); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range refunds {
		file := c.files[r.ino]
		c.change(file, -r.bytes)
		if file.bytes == 0 {
			delete(c.files, r.ino)
		}
	}
	c.settled.Add(1)
	return failed
}

// growth returns the bytes by which the uncommitted writes of n will raise its blocks, or more.
func (c *charges) growth(n *node) (bytes int64) {
	if !n.unflushed() {
		return 0
	}

	merges := c.fs.merged.of(n.ino)
	err := c.fs.newest(func(v meta.View) error {
		st, err := v.Stat(n.ino)
		if err != nil {
			return err
		}
		now, err := v.Blocks(st)
		if err != nil {
			return err
		}
		then, err := c.fs.blocksOf(v, st)
		bytes = int64(then-now) * blockstore.Size
		return err
	})
	if err != nil || merges != c.fs.merged.of(n.ino) {
		return math.MaxInt64
	}
	return bytes
}

// flushBeforeCrossing commits a file that is about to get a name below another quota, so that the log checks the quota
// with all of the file's bytes.
func (c *charges) flushBeforeCrossing(ctx context.Context, ino, dir meta.Ino) error {
	n := c.fs.files.pinExisting(ino)
	if n == nil {
		return nil
	}
	defer c.fs.files.unpin(n)

	crosses := false
	if n.unflushed() {
		_ = c.fs.newest(func(v meta.View) error { // the op reports errors
			file, _ := v.Stat(ino)
			to, err := v.Stat(dir)
			crosses = to.Tree != 0 && (file.Tree != to.Tree || file.Nlink == 0)
			return err
		})
	}
	if !crosses {
		return nil
	}
	return c.fs.flushNode(ctx, n, flushOptions{skipRelease: true})
}

// limit makes s describe the quotas with the least room.
func (s *Space) limit(quotas []meta.Quota) {
	bytes := int64(math.MaxInt64)
	files := int64(math.MaxInt64)
	for _, q := range quotas {
		if room := q.MaxBytes - q.Bytes; q.MaxBytes != meta.NoLimit && room < bytes {
			bytes = room
			s.Total = q.MaxBytes
			s.Free = max(room, 0)
			s.Writable = min(s.Writable, max(room, 0))
		}
		if room := q.MaxFiles - q.Files; q.MaxFiles != meta.NoLimit && room < files {
			files = room
			s.Inodes, s.FreeInodes = uint64(q.Files), uint64(min(max(room, 0), freeInodes))
		}
	}
}
