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
	chargedMax       = 64 << 20 // limit on all charges of a mount, and so on its excess over a quota
	settleAfterBytes = 16 << 20 // new charges after which they are settled in the background
	settleTries      = 3        // settlings before a write is refused although other writes are charged
)

// quotaAccount is the account of this mount's writes below directories with a limit on bytes.
type quotaAccount struct {
	fs *FS

	settleLock      chan struct{}               // a lock that lets one settling run at a time
	settleCount     atomic.Uint64               // how often charges were lowered; changed under mu
	unloggedChanges atomic.Uint64               // changes of files without a name that the log index may not show
	lastQuotas      atomic.Pointer[knownQuotas] // of the last file with a name; see inheritQuotas

	mu           sync.Mutex
	chargeByFile map[meta.Ino]*fileCharge
	chargeByDir  map[meta.Ino]int64 // sums, by the directory with the quota
	totalCharged int64
	newBytes     int64 // charged since the last settling began

	namelessFiles map[meta.Ino]*namelessFile
}

// fileCharge is the charge of one file: an upper bound of its accepted bytes that the state does not count yet.
type fileCharge struct {
	quotas        []meta.Quota // the quotas that the charge counts for
	bytes         int64
	inFlightBytes int64 // the part of bytes that is not in the file's buffer yet
}

func newQuotaAccount(f *FS) quotaAccount {
	return quotaAccount{
		fs:            f,
		settleLock:    make(chan struct{}, 1),
		chargeByFile:  map[meta.Ino]*fileCharge{},
		chargeByDir:   map[meta.Ino]int64{},
		namelessFiles: map[meta.Ino]*namelessFile{},
	}
}

// adjust adds bytes, which may be negative, to the charge of a file and to the sums. The caller holds mu.
func (a *quotaAccount) adjust(file *fileCharge, bytes int64) {
	file.bytes += bytes
	a.totalCharged += bytes
	for _, q := range file.quotas {
		a.chargeByDir[q.Dir] += bytes
		if a.chargeByDir[q.Dir] == 0 {
			delete(a.chargeByDir, q.Dir)
		}
	}
}

// exceededQuota returns the outermost quota that has no room for more bytes, or nil. The caller holds mu.
func (a *quotaAccount) exceededQuota(quotas []meta.Quota, bytes int64) *meta.Quota {
	for i, q := range slices.Backward(quotas) {
		if q.Bytes+a.chargeByDir[q.Dir]+bytes > q.MaxBytes {
			return &quotas[i]
		}
	}
	return nil
}

// addCharge charges a file for a write. The caller holds mu, and must call endWrite afterwards.
func (a *quotaAccount) addCharge(ino meta.Ino, quotas []meta.Quota, bytes int64) {
	file := a.chargeByFile[ino]
	if file == nil {
		file = &fileCharge{}
		a.chargeByFile[ino] = file
	}

	before := file.bytes
	a.adjust(file, -before) // the file may have been moved
	file.quotas = quotas
	a.adjust(file, before+bytes)
	file.inFlightBytes += bytes
	a.newBytes += bytes
}

// endWrite records that a write with the given charge is in the buffer or has failed. It starts a settling if one is
// due.
func (a *quotaAccount) endWrite(ino meta.Ino, bytes int64) {
	if bytes == 0 {
		return
	}
	a.mu.Lock()
	a.chargeByFile[ino].inFlightBytes -= bytes
	due := a.newBytes >= settleAfterBytes && len(a.settleLock) == 0
	if due {
		a.newBytes = 0
	}
	a.mu.Unlock()
	if due {
		a.settleLater()
	}
}

// settleLater settles the charges in the background, without flushing any file.
func (a *quotaAccount) settleLater() {
	a.fs.background.run(func() {
		ctx, cancel := context.WithTimeout(context.Background(), logWaitMax)
		defer cancel()
		_ = a.settle(ctx, nil) // after an error the charges stay, and a later write settles them
	})
}

// chargeWrite returns fault.Quota unless the quotas of n have room for a write; off may be AtEnd. Otherwise it returns
// the charge, which the caller must pass to quotaAccount.endWrite.
func (a *quotaAccount) chargeWrite(ctx context.Context, n *node, off, size int64) (int64, error) {
	return a.checkQuotas(ctx, n, off, size, true)
}

// checkQuotas returns fault.Quota unless the quotas of n have room for the holes in a range. If write is true, it also
// charges the file.
func (a *quotaAccount) checkQuotas(
	ctx context.Context, n *node, off, size int64, write bool,
) (charged int64, err error) {
	from, end := extent.Floor(off), extent.Ceil(off+size)
	need := end - from
	if off == AtEnd {
		need = extent.Ceil(size)
	}

	needIsExact := off == AtEnd // otherwise need may still be lowered to the holes in the range
	for fullTries, chargeLimitTries := 0, 0; ; {
		settledBefore := a.settleCount.Load()
		quotas, err := a.byteQuotas(ctx, n)
		if err != nil || len(quotas) == 0 {
			return 0, err
		}

		// A write is refused only after settling, because the charges overestimate the usage. One settling is enough if
		// it has left no charge below the quota, since the usage is then exact.
		a.mu.Lock()
		stale := settledBefore != a.settleCount.Load() // the usage may lack bytes that are no longer charged
		exceeded := a.exceededQuota(quotas, need)
		refuse := exceeded != nil && (fullTries >= settleTries || (fullTries > 0 && a.chargeByDir[exceeded.Dir] == 0))
		ok := !stale && exceeded == nil && (!write || a.totalCharged+need <= chargedMax)
		if ok && write {
			a.addCharge(n.ino, quotas, need)
			charged = need
		}
		a.mu.Unlock()

		switch {
		case ok:
			return charged, nil
		case stale:
		case exceeded == nil:
			if err := a.settleAtChargedMax(ctx, chargeLimitTries); err != nil {
				return 0, err
			}
			chargeLimitTries++
		case !needIsExact:
			// So far the whole range was counted, but only its holes need room.
			if need, err = a.fs.holeBytes(ctx, n.ino, from, end, 0); err != nil || need == 0 {
				return 0, err // an overwrite needs no room
			}
			needIsExact = true
		case refuse:
			return 0, fault.New("vfs write", fault.Quota, "directory %d may hold %d bytes", exceeded.Dir,
				exceeded.MaxBytes)
		default:
			err := a.settle(ctx, func(file *fileCharge) bool {
				return slices.ContainsFunc(file.quotas, func(q meta.Quota) bool { return q.Dir == exceeded.Dir })
			})
			if err != nil && (ctx.Err() != nil || a.fs.opts.CutOff() != nil) { // else a flush failed, and stays charged
				return 0, err
			}
			fullTries++
			needIsExact = off == AtEnd
		}
	}
}

// settleAtChargedMax lowers charges that have reached chargedMax. The first try only settles. Later ones also flush all
// charged files, and from try settleTries on their errors are returned.
func (a *quotaAccount) settleAtChargedMax(ctx context.Context, try int) error {
	if try == 0 {
		return a.settle(ctx, nil)
	}
	if try > settleTries && !clock.Sleep(ctx, time.Millisecond) { // for writes that are under way
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}
	err := a.settle(ctx, func(*fileCharge) bool { return true })
	if try < settleTries { // the flushes of other files may have made room
		return nil
	}
	return err
}

// byteQuotas returns the quotas that limit the bytes of n.
func (a *quotaAccount) byteQuotas(ctx context.Context, n *node) (quotas []meta.Quota, err error) {
	unlogged := a.unloggedChanges.Load()
	index := a.fs.opts.Applied()
	known := n.quotas.Load()

	// The cached quotas hold until the log advances, or a file without a name changes the usage.
	if known != nil && known.index == index && (known.unloggedChanges == unlogged || len(known.quotas) == 0) {
		return known.quotas, nil
	}

	var st meta.Inode
	err = a.fs.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err == nil {
			quotas, err = v.QuotasOf(st)
		}
		quotas = slices.DeleteFunc(quotas, func(q meta.Quota) bool { return q.MaxBytes == meta.NoLimit })
		return err
	})

	if len(quotas) > 0 && st.Nlink == 0 {
		err = a.noteNameless(st, quotas)
	} else if len(quotas) > 0 {
		a.forgetNameless(n.ino)
	}
	if err != nil && !errors.Is(err, fault.NotExist) { // the flush reports a file that is gone
		return nil, err
	}

	known = &knownQuotas{index, unlogged, st.Tree, quotas}
	n.quotas.Store(known)
	if st.Nlink > 0 {
		a.lastQuotas.Store(known)
	}
	return quotas, nil
}

// knownQuotas is a cached result of byteQuotas, with the log index and the count of unlogged changes at that time.
type knownQuotas struct {
	index, unloggedChanges uint64
	tree                   meta.Ino
	quotas                 []meta.Quota
}

// inheritQuotas gives the new file st the cached quotas of the last written file, if both lie below the same quotas.
// That saves its first write a read of the state.
func (a *quotaAccount) inheritQuotas(n *node, st meta.Inode) {
	if known := a.lastQuotas.Load(); known != nil && known.tree == st.Tree && st.Nlink > 0 {
		n.quotas.Store(known)
	}
}

// settle lowers the charges to the bytes that the state still lacks, and brings queued removals into the state. If
// flush is not nil, settle first flushes the files for which it returns true. A failed flush does not stop it.
func (a *quotaAccount) settle(ctx context.Context, flush func(*fileCharge) bool) (flushErr error) {
	select {
	case a.settleLock <- struct{}{}:
		defer func() { <-a.settleLock }()
	case <-ctx.Done():
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}

	type refund struct {
		ino   meta.Ino
		bytes int64
		flush bool
	}

	a.mu.Lock()
	refunds := make([]refund, 0, len(a.chargeByFile))
	for ino, file := range a.chargeByFile {
		refunds = append(refunds, refund{ino, file.bytes - file.inFlightBytes, flush != nil && flush(file)})
	}
	a.newBytes = 0
	a.mu.Unlock()

	if flush != nil {
		a.fs.FlushClosed() // many at a time
	}
	for i, r := range refunds {
		n := a.fs.files.pinExisting(r.ino)
		if n == nil {
			continue
		}
		if r.flush && n.hasUnflushed() {
			flushErr = cmp.Or(flushErr, a.fs.flushNode(ctx, n, flushOptions{skipRelease: true}))
		}

		// Bytes that are still uncommitted stay charged.
		refunds[i].bytes -= min(r.bytes, a.pendingGrowth(n))
		a.fs.files.unpin(n)
	}

	// The charges may fall only when the state counts the bytes, so the queued ops must reach the log first.
	update := a.namelessUpdate(true)
	if a.fs.delegations != nil {
		if err := a.fs.delegations.WaitLogged(ctx); err != nil {
			return err
		}
	}
	if err := a.countNameless(ctx, update); err != nil {
		return err
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range refunds {
		file := a.chargeByFile[r.ino]
		a.adjust(file, -r.bytes)
		if file.bytes == 0 {
			delete(a.chargeByFile, r.ino)
		}
	}
	a.settleCount.Add(1)
	return flushErr
}

// pendingGrowth returns the bytes by which the uncommitted writes of n will raise its blocks, or more.
func (a *quotaAccount) pendingGrowth(n *node) (bytes int64) {
	if !n.hasUnflushed() {
		return 0
	}

	merges := a.fs.mergeCounts.count(n.ino)
	err := a.fs.withNewest(func(v meta.View) error {
		st, err := v.Stat(n.ino)
		if err != nil {
			return err
		}
		committed, err := v.Blocks(st)
		if err != nil {
			return err
		}
		withPending, err := a.fs.countBlocks(v, st)
		bytes = int64(withPending-committed) * blockstore.Size
		return err
	})

	// In doubt the file keeps its whole charge.
	if err != nil || merges != a.fs.mergeCounts.count(n.ino) {
		return math.MaxInt64
	}
	return bytes
}

// flushBeforeCrossing commits a file that is about to get a name below another quota, so that the log checks the quota
// with all of the file's bytes.
func (a *quotaAccount) flushBeforeCrossing(ctx context.Context, ino, dir meta.Ino) error {
	n := a.fs.files.pinExisting(ino)
	if n == nil {
		return nil
	}
	defer a.fs.files.unpin(n)

	crosses := false
	if n.hasUnflushed() {
		_ = a.fs.withNewest(func(v meta.View) error { // the op reports errors
			file, _ := v.Stat(ino)
			targetDir, err := v.Stat(dir)
			crosses = targetDir.Tree != 0 && (file.Tree != targetDir.Tree || file.Nlink == 0)
			return err
		})
	}
	if !crosses {
		return nil
	}
	return a.fs.flushNode(ctx, n, flushOptions{skipRelease: true})
}

// applyQuotas replaces the sizes in s by those of the quota with the least room for bytes, and the numbers of inodes by
// those of the quota with the least room for files.
func (s *DriveSpace) applyQuotas(quotas []meta.Quota) {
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
