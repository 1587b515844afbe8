package trash

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// UsageForecast says what the peers will store once the deleted files are gone. Their reports show a deletion only
// after seconds, and a program that deletes until df shows room would go on meanwhile. The zero value is ready, and it
// is safe for concurrent use.
type UsageForecast struct {
	Open func() []meta.Ino // returns the files that this machine has open; may be nil

	cachedHoldings atomic.Pointer[peerHoldings]

	mu              sync.Mutex
	recentDeletions []inodeDeletionTime // the oldest first
	freedByPeriod   [2]bytesByPeer      // in the period that began at periodStart, and in the one before
	periodStart     time.Time
	corrections     map[cluster.PeerID]diskUsageCorrection
}

var _ state.Subscriber = (*UsageForecast)(nil)

type bytesByPeer = map[cluster.PeerID]int64

// inodeDeletionTime says when a file has become an orphan, or was reaped.
type inodeDeletionTime struct {
	ino meta.Ino
	at  time.Time
}

// peerHoldings is what one state says about the peers.
type peerHoldings struct {
	index uint64
	at    time.Time

	mappedBlocks     map[cluster.PeerID]uint64 // blocks; shared ones count for each file
	deletedBytes     bytesByPeer               // the part of mappedBlocks that only deleted files have
	unconfirmedBytes bytesByPeer               // freed, but the peer has not confirmed that
}

// diskUsageCorrection is what a peer stores beyond its mapped bytes. Orphaned extents raise it, and shared blocks lower
// it.
type diskUsageCorrection struct {
	bytes     int64
	matchedAt time.Time // when it last fitted the peer's report
}

const (
	forecastFilesMax = 1024            // the most files that are read while a program waits
	freedPeriod      = 5 * time.Second // a report shows freed bytes within this time

	// An orphan that stays longer is probably open on another machine. One that waits for an absent mount may take
	// the second time.
	reapDelayMax       = time.Minute
	absentReapDelayMax = 11 * time.Minute
)

// Applied implements state.Subscriber.
func (f *UsageForecast) Applied(e state.AppliedEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for _, k := range e.Keys {
		if ino, is := meta.OrphanOfKey(k); is {
			f.recentDeletions = append(f.recentDeletions, inodeDeletionTime{ino, now})
		}
	}
	f.recentDeletions = f.recentDeletions[max(0, len(f.recentDeletions)-forecastFilesMax):]

	f.rotatePeriod(now)
	for _, c := range e.Changes {
		if change, is := c.What.(*meta.Change); is {
			for _, freed := range change.Freed {
				for _, id := range freed.Peers {
					f.freedByPeriod[0][id] += freed.Span.Bytes()
				}
			}
		}
	}
}

// Reset implements state.Subscriber. The reports correct the forecast.
func (*UsageForecast) Reset(uint64) {}

// rotatePeriod forgets freed bytes that the reports show by now. The caller holds mu.
func (f *UsageForecast) rotatePeriod(now time.Time) {
	switch age := now.Sub(f.periodStart); {
	case age >= 2*freedPeriod:
		f.freedByPeriod = [2]bytesByPeer{{}, nil}
		f.periodStart = now
	case age >= freedPeriod:
		f.freedByPeriod = [2]bytesByPeer{{}, f.freedByPeriod[0]}
		f.periodStart = now
	}
}

// Members returns the members as they will report once they have carried out all writes and deletions of v. freeing
// says that some deletions may not be reported yet. If v cannot be read, the members stay as they are.
func (f *UsageForecast) Members(members cluster.View, v *meta.StateView) (_ cluster.View, freeing bool) {
	holdings, err := f.holdings(members, v)
	if err != nil || v.Index() == 0 {
		return members, false
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.rotatePeriod(time.Now())
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		p := &members.Peers[i]
		if p.DiskAway {
			continue
		}
		freed := max(holdings.unconfirmedBytes[p.ID], f.freedByPeriod[0][p.ID]+f.freedByPeriod[1][p.ID])
		p.Stored = max(0, f.estimateStored(p, inBytes(holdings.mappedBlocks[p.ID]), freed)-holdings.deletedBytes[p.ID])
		p.InFlight = 0
		freeing = freeing || freed > 0 || holdings.deletedBytes[p.ID] > 0
	}
	return members, freeing
}

// estimateStored estimates the bytes on p. Its report may or may not show the freed bytes and those in flight, so it
// gives only bounds. Between them, the estimate follows the maps. The caller holds mu.
func (f *UsageForecast) estimateStored(p *cluster.Peer, mapped, freed int64) int64 {
	correction := f.corrections[p.ID]
	stored := min(max(mapped+correction.bytes, p.Stored-freed), p.Stored+p.InFlight)
	if stored == mapped+correction.bytes || time.Since(correction.matchedAt) > peerReportDelay {
		if f.corrections == nil {
			f.corrections = map[cluster.PeerID]diskUsageCorrection{}
		}
		f.corrections[p.ID] = diskUsageCorrection{stored - mapped, time.Now()}
	}
	return stored
}

func (f *UsageForecast) holdings(members cluster.View, v *meta.StateView) (_ *peerHoldings, err error) {
	if h := f.cachedHoldings.Load(); h != nil && h.index == v.Index() && time.Since(h.at) < time.Second {
		return h, nil
	}

	h := &peerHoldings{index: v.Index(), at: time.Now(), unconfirmedBytes: bytesByPeer{}}
	h.mappedBlocks, err = v.BlocksByPeer()
	if err != nil {
		return nil, err
	}

	maxAge := reapDelayMax
	for _, p := range members.Peers {
		if p.Seen != cluster.Alive {
			maxAge = absentReapDelayMax
			continue
		}

		h.unconfirmedBytes[p.ID], err = unconfirmedBytes(v, p.ID)
		if err != nil {
			return nil, err
		}
	}

	marks, err := v.OpenDeletedFiles()
	if err != nil {
		return nil, err
	}
	h.deletedBytes, err = freedBy(v, f.closedAndDeleted(maxAge, marks, members.Self))
	if err != nil {
		return nil, err
	}
	f.cachedHoldings.Store(h)
	return h, nil
}

// closedAndDeleted returns the files that were deleted within some time, and are not open. For this machine it asks
// the mount, which knows of a close before the marks do.
func (f *UsageForecast) closedAndDeleted(
	within time.Duration, marks []meta.OpenDeletedFile, self cluster.PeerID,
) []meta.Ino {
	files := map[meta.Ino]bool{}
	f.mu.Lock()
	for _, d := range f.recentDeletions {
		if time.Since(d.at) < within {
			files[d.ino] = true
		}
	}
	f.mu.Unlock()

	for _, mark := range marks {
		if !slices.Equal(mark.Peers, []cluster.PeerID{self}) {
			delete(files, mark.Ino)
		}
	}
	if len(files) > 0 && f.Open != nil {
		for _, ino := range f.Open() {
			delete(files, ino)
		}
	}
	return slices.Collect(maps.Keys(files))
}

// freedBy returns the bytes that deleted files will still free. While any snapshot exists, the bytes of a reaped file
// pass through a shadow.
func freedBy(v *meta.StateView, files []meta.Ino) (bytesByPeer, error) {
	if len(files) == 0 {
		return nil, nil
	}
	forecast, err := v.NewFreeingForecast(nil)
	if err != nil {
		return nil, err
	}

	for _, ino := range files {
		st, err := v.Stat(ino)
		switch {
		case errors.Is(err, fault.NotExist):
			err = forecast.DeleteShadowsOf(ino)
		case err == nil && st.IsOrphan() && !st.IsNewTmpfile():
			err = errors.Join(forecast.DeleteFile(st), forecast.DeleteShadowsOf(ino))
		}
		if err != nil {
			return nil, err
		}
	}
	return forecast.Bytes, nil
}

// unconfirmedBytes returns freed bytes whose deletion a peer has not confirmed. It reads only the first of them.
func unconfirmedBytes(v *meta.StateView, id cluster.PeerID) (bytes int64, err error) {
	list, err := v.FreedFor(id, 0, forecastFilesMax)
	for _, freed := range list {
		for _, s := range freed.Spans {
			bytes += s.Bytes()
		}
	}
	return bytes, err
}
