package repair

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	lateAfter   = 10 * time.Second // younger extents are not sent, because many are overwritten soon
	lateBatch   = 5                // seconds of a peer's rate that are committed together
	behindAfter = time.Minute      // a shorter wait is not worth an entry in the log
)

// Backlogs is the leader's memory of the data that waits for each far peer. The zero value is ready, and safe for
// concurrent use.
type Backlogs struct {
	mu sync.Mutex
	by map[cluster.PeerID]*backlog
}

var _ state.Subscriber = (*Backlogs)(nil)

type backlog struct {
	records job.Places[meta.Place] // that may lack the peer
	cleared atomic.Int64           // when the last pass began that could copy all it found
	awaited int                    // members at the last pass; their number decides about data with zones=1
}

// Applied implements state.Subscriber.
func (s *Backlogs) Applied(e state.Applied) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.by {
		for _, k := range e.Keys {
			if at, is := meta.PlaceOfKey(k); is {
				b.records.Add(at)
			}
		}
	}
}

// Reset implements state.Subscriber.
func (s *Backlogs) Reset(uint64) { s.keep(nil) }

// keep forgets all peers but the given ones.
func (s *Backlogs) keep(far []cluster.PeerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.by, func(id cluster.PeerID, _ *backlog) bool { return !slices.Contains(far, id) })
}

func (s *Backlogs) of(id cluster.PeerID) *backlog {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by == nil {
		s.by = map[cluster.PeerID]*backlog{}
	}
	if s.by[id] == nil {
		s.by[id] = &backlog{}
	}
	return s.by[id]
}

// lateJob gives far peers their replicas. No other job waits for it.
func (j *Jobs) lateJob() job.Job {
	return job.Job{Name: "late copies", Failure: "a far peer does not get all its copies", Level: level.Homes,
		Every: 2 * time.Second, Pause: 2 * time.Second, PauseMax: time.Minute,
		Begin: func() { j.Late.keep(nil) }, Step: j.copyLate}
}

func (j *Jobs) copyLate(ctx context.Context) (_ job.Result, err error) {
	members := j.c.Roster()
	far, awaited := placement.JudgeOf(members).Far(), 0
	for _, p := range members.Peers {
		if p.Awaited() && p.CopyLater == 0 {
			awaited++
		}
	}
	j.Late.keep(far)
	for _, id := range far {
		b, began := j.Late.of(id), time.Now()
		if b.awaited != awaited {
			b.awaited = awaited
			b.records.Forget()
		}
		if j.k.allTake([]cluster.PeerID{id}, 1) != nil {
			continue
		}
		pass := latePass{Keeper: j.k, backlog: b, to: members.Find(id)}
		if failed := pass.run(ctx); failed != nil {
			err = failed
		} else {
			b.cleared.Store(began.UnixNano())
		}
	}
	if err != nil {
		return job.Retry, err
	}
	return job.Done, nil
}

// latePass copies the data that waits for one far peer.
type latePass struct {
	*Keeper
	*backlog
	to     *cluster.Peer
	failed error // of the first extent that could not be copied
}

func (l *latePass) run(ctx context.Context) error {
	places, everything := l.records.Take(func(a, b meta.Place) int {
		return cmp.Or(cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.End, b.End))
	})
	var at meta.Place
	find := func(v *meta.Image) (late []meta.Short, err error) {
		if !everything {
			n := min(len(places), Batch)
			late, err = l.among(v, places[:n])
			places = places[n:]
			return late, err
		}
		sum, err := v.Safety()
		done := sum.Late[l.to.ID].Extents == 0
		if err == nil && !done {
			late, at, done, err = v.LateFor(l.to.ID, at, WalkStep)
		}
		everything = !done
		return late, err
	}
	for everything || len(places) > 0 {
		if err := l.copyFound(ctx, find); err != nil {
			l.records.Forget()
			return err
		}
	}
	return l.failed
}

func placeOf(s meta.Short) meta.Place { return meta.Place{Ino: s.Ino, End: s.Extent.End()} }

// among returns the records at the given places that wait.
func (l *latePass) among(v *meta.Image, places []meta.Place) (late []meta.Short, err error) {
	for _, at := range places {
		found, next, _, err := v.LateFor(l.to.ID, meta.Place{Ino: at.Ino, End: at.End - 1}, 1)
		if err != nil {
			return nil, err
		}
		if next == at {
			late = append(late, found...)
		}
	}
	return late, nil
}

// copyFound copies the records that find returns, in batches. It leaves the young ones for the next pass.
func (l *latePass) copyFound(ctx context.Context, find func(*meta.Image) ([]meta.Short, error)) error {
	v, err := l.o.View()
	if err != nil {
		return err
	}
	late, err := find(v)
	v.Close()
	for len(late) > 0 && err == nil {
		var batch []meta.Place
		for bytes := int64(0); len(late) > 0 && len(batch) < Batch && bytes/lateBatch < l.to.CopyLater; {
			if s := late[0]; time.Since(pool.Written(s.Extent.Span.Extent)).Abs() < lateAfter {
				l.records.Add(placeOf(s))
			} else {
				batch, bytes = append(batch, placeOf(s)), bytes+s.Extent.Span.Bytes()
			}
			late = late[1:]
		}
		err = cmp.Or(l.copyBatch(ctx, batch), ctx.Err(), l.allTake([]cluster.PeerID{l.to.ID}, 1))
	}
	return cmp.Or(err, ctx.Err())
}

// copyBatch reads the records again, because the batches before may have taken hours.
func (l *latePass) copyBatch(ctx context.Context, batch []meta.Place) error {
	v, err := l.o.View()
	if err != nil {
		return err
	}
	var plans []Plan
	late, err := l.among(v, batch)
	if len(late) > 0 {
		plans, err = l.plansFor(v, late)
	}
	if v.Close(); err != nil {
		return err
	}
	for i := range plans {
		plans[i].late = l.to.ID
	}
	l.RaiseSome(ctx, plans)
	for _, p := range plans {
		if p.Err != nil {
			l.records.Add(placeOf(p.Short))
		}
		if l.failed == nil && !errors.Is(p.Err, fault.Conflict) && !errors.Is(p.Err, fault.Stale) {
			l.failed = p.Err
		}
	}
	return nil
}

// behindJob records since when data has waited for each far peer, so that all peers and later leaders know it.
func (j *Jobs) behindJob() job.Job {
	noticed := map[cluster.PeerID]int64{} // since when some data has always been waiting
	step := func(ctx context.Context) (_ job.Result, err error) {
		now := time.Now().UnixNano()
		for _, p := range j.c.Roster().Peers {
			var since int64
			if p.CopyLater == 0 || j.c.Safety().Late[p.ID].Extents == 0 {
				delete(noticed, p.ID)
			} else {
				noticed[p.ID] = cmp.Or(noticed[p.ID], p.BehindSince, now)
				since = max(noticed[p.ID], j.Late.of(p.ID).cleared.Load())
			}
			if now-since < int64(behindAfter) {
				since = 0
			}
			if since != p.BehindSince && err == nil {
				_, err = j.c.Record(ctx, state.SetMember{ID: p.ID, Mask: state.SetBehindSince, BehindSince: since})
			}
		}
		return job.Done, err
	}
	return job.Job{Name: "age of late copies", Failure: "cannot record how far a peer is behind", Level: level.Homes,
		Every: 2 * time.Second, Begin: func() { clear(noticed) }, Step: step}
}
