package vfs

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/readahead"
)

// A program that reads small files from other peers would wait a round trip for each. So if it reads the files of a
// directory in a row (siblings_predict.go), the next ones, called siblings, are fetched ahead.
//
// Predictions use the newest state, and neither wait for a lease nor recall a delegation. That is safe because only
// parts of extents are kept: a read gets the file's map as always, and finds nothing here if the map has changed.
//
// Each fetch costs credit, and the read of a fetched file earns three times as much. So fetching goes on only while
// programs use a third of it. Other reads in a row earn a little, which pays for a new attempt now and then.

const (
	siblingSizeMax     = 256 << 10        // size of the largest file that is fetched ahead
	siblingCacheBytes  = 4 << 20          // limit on the fetched bytes that wait for their reads
	siblingInFlightMax = 512 << 10        // no fetch begins while this many bytes are in flight
	siblingIdleTimeout = 10 * time.Second // after this time without reads, everything is forgotten

	fetchCost     = 16 << 10  // credit for a file, besides its bytes
	initialCredit = 128 << 10 // with more credit, the first read in a directory counts as a row
	creditMax     = 1 << 20

	predictorsMax    = 8       // directories that are followed
	listedEntriesMax = 100_000 // larger directories are not listed
	// A directory is listed only after one read for every entriesPerRead entries, which limits the wasted work.
	entriesPerRead = 512

	// A shuffled reader of more than predictorsMax directories would have them listed again and again. So each listed
	// entry is a debt, which later reads repay, and nothing is listed while the debt exceeds listingDebtLimit.
	listingDebtLimit    = 1024
	listingDebtMax      = 8192 // one huge directory must not prevent listings for long
	repaidByRead        = 2
	repaidByFetchedRead = 64
)

// siblingPrefetcher fetches small files ahead.
type siblingPrefetcher struct {
	fs                 *FS
	cache              *readahead.Cache
	largeReadsInFlight atomic.Int32 // reads of larger files from other peers; no fetch begins meanwhile

	mu           sync.Mutex
	predictors   []*siblingPredictor // the most recently used one is last
	initialOrder int                 // the order with which a new predictor begins: the one used last
	credit       int64               // in bytes; nothing is fetched unless it is positive
	listingDebt  int64               // in directory entries
	idleTimer    *time.Timer         // nil before the first read, and after reset
}

// isRemote reports whether a read of e needs another peer.
func (f *FS) isRemote(e extent.Extent) bool {
	return e.Inline == "" && !slices.Contains(e.Holders(), f.opts.Self) &&
		(f.opts.Cached == nil || !f.opts.Cached(e.Span))
}

// noteRead may start to fetch the siblings of the small file st, whose pieces m are being read through h. Only the
// first read of a handle counts, and only if the file comes from other peers.
func (s *siblingPrefetcher) noteRead(h *openHandle, st *meta.Inode, m extent.Map) {
	fetched := s.cache.HasAny(st.Ino, m) // Options.Cached is true for such a file, too
	if (fetched || slices.ContainsFunc(m, s.fs.isRemote)) && !h.countedAsSibling.Swap(true) {
		_ = s.fs.withNewest(func(v meta.View) error { return s.prefetchAfter(v, st, fetched) }) // only speed is lost
	}
}

// prefetchAfter records the read of the small file st, and starts to fetch the files that will probably follow. fetched
// says that st itself was fetched ahead.
func (s *siblingPrefetcher) prefetchAfter(v meta.View, st *meta.Inode, fetched bool) error {
	dir := st.FirstDir()
	if st.Ino.InSnapshot() {
		names, _, err := v.Names(st.Ino)
		if err != nil || len(names) == 0 {
			return err
		}
		dir = names[0].Dir
	}

	predictor, prefetchPaidOff := s.takePredictor(dir)
	if fetched {
		s.addCredit(3 * (fetchCost + st.Size))
		s.addListingDebt(-repaidByFetchedRead)
	}
	mayList := s.addListingDebt(-repaidByRead) <= listingDebtLimit
	if predictor == nil {
		return nil
	}
	defer s.returnPredictor(predictor)

	previous := predictor.lastRead
	if previous == st.Ino {
		return nil
	}
	predictor.lastRead = st.Ino
	predictor.reads++

	// One read is no row yet, unless recent fetches have paid off.
	if previous == 0 && !prefetchPaidOff {
		return nil
	}

	if predictor.inos == nil {
		if !mayList {
			return nil
		}
		d, err := v.Stat(dir)
		if err != nil || d.Size > min(listedEntriesMax, int64(predictor.reads)*entriesPerRead) {
			return err
		}
		s.addListingDebt(d.Size)
		if err := predictor.listDir(v); err != nil {
			return err
		}
	}

	next := predictor.predictNext(previous, st.Ino)
	if len(next) > 0 && !fetched {
		s.addCredit((fetchCost + st.Size) / 8)
	}

	for _, file := range next {
		if predictor.statuses[file] == siblingUntouched {
			if !s.prefetchFile(v, predictor.inos[file]) {
				break
			}
			predictor.statuses[file] = siblingConsidered
		}
	}
	return nil
}

// prefetchFile starts to read a file if it is small and on other peers. It returns false if no fetch may begin now, so
// that the caller tries the file again later.
func (s *siblingPrefetcher) prefetchFile(v meta.View, ino meta.Ino) bool {
	if s.addCredit(0) <= 0 || s.largeReadsInFlight.Load() > 0 || s.cache.IsBusy(siblingInFlightMax) {
		return false
	}

	st, err := v.Stat(ino)
	if err != nil || st.Size > siblingSizeMax || s.fs.delegatedElsewhere(st) {
		return true
	}

	m, _ := v.Extents(ino, 0, st.Size) // a program's read reports the error
	if m = slices.DeleteFunc(m, func(e extent.Extent) bool { return !s.fs.isRemote(e) }); len(m) > 0 {
		s.addCredit(-fetchCost - st.Size)
	}
	for _, e := range m {
		s.cache.Fetch(ino, e)
	}
	return true
}

// addCredit adds n, which may be negative, to the credit, and returns the sum.
func (s *siblingPrefetcher) addCredit(n int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.credit = min(s.credit+n, creditMax)
	return s.credit
}

// addListingDebt adds n, which may be negative, to the debt, and returns the sum.
func (s *siblingPrefetcher) addListingDebt(n int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listingDebt = min(max(0, s.listingDebt+n), listingDebtMax)
	return s.listingDebt
}

// takePredictor returns the predictor of a directory for exclusive use until returnPredictor, or nil if another read
// has it. prefetchPaidOff says that recent fetches were used.
func (s *siblingPrefetcher) takePredictor(dir meta.Ino) (p *siblingPredictor, prefetchPaidOff bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idleTimer == nil {
		s.credit = initialCredit
		s.listingDebt = 0
		s.idleTimer = time.AfterFunc(siblingIdleTimeout, s.reset)
	}
	s.idleTimer.Reset(siblingIdleTimeout)
	if i := slices.IndexFunc(s.predictors, func(p *siblingPredictor) bool { return p.dir == dir }); i < 0 {
		p = &siblingPredictor{dir: dir, currentOrder: s.initialOrder}
		s.predictors = slices.Delete(s.predictors, 0, max(0, len(s.predictors)+1-predictorsMax))
	} else if p = s.predictors[i]; p.inUse {
		return nil, false
	} else {
		s.predictors = slices.Delete(s.predictors, i, i+1)
	}
	p.inUse = true
	s.predictors = append(s.predictors, p)
	return p, s.credit > initialCredit
}

func (s *siblingPrefetcher) returnPredictor(p *siblingPredictor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.inUse = false
	s.initialOrder = p.currentOrder
}

// reset forgets all predictors and fetched bytes. It runs after siblingIdleTimeout without reads.
func (s *siblingPrefetcher) reset() {
	s.mu.Lock()
	s.predictors = nil
	s.idleTimer = nil
	s.mu.Unlock()
	s.cache.DropAll()
}
