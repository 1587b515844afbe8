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
	latePause   = time.Second      // between two passes for one peer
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
	pass    *latePass              // in progress, or nil
	ended   time.Time              // of the last step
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

func (j *Jobs) copyLate(ctx context.Context) (job.Result, error) {
	for {
		switch more, err := j.lateRound(ctx); {
		case more:
		case err != nil:
			return job.Retry, err
		default:
			return job.Done, nil
		}
	}
}

// lateRound sends one batch to each far peer, so that the first terabyte for a new one holds no other up.
func (j *Jobs) lateRound(ctx context.Context) (more bool, err error) {
	members := j.c.Roster()
	far, awaited := placement.JudgeOf(members).Far(), 0
	for _, p := range members.Peers {
		if p.Awaited() && p.CopyLater == 0 {
			awaited++
		}
	}
	j.Late.keep(far)
	for _, id := range far {
		b := j.Late.of(id)
		if b.awaited != awaited {
			b.awaited = awaited
			b.records.Forget()
		}
		if (b.pass != nil || time.Since(b.ended) >= latePause) && j.k.allTake([]cluster.PeerID{id}, 1) == nil {
			err = cmp.Or(err, b.advance(ctx, j.k, members.Find(id)))
			more, b.ended = more || b.pass != nil, time.Now()
		}
	}
	return more, err
}

// advance takes one step of the pass, which it begins if there is none.
func (b *backlog) advance(ctx context.Context, k *Keeper, to *cluster.Peer) error {
	if b.pass == nil {
		b.pass = &latePass{Keeper: k, records: &b.records, began: time.Now()}
		b.pass.places, b.pass.everything = b.records.Take(func(x, y meta.Place) int {
			return cmp.Or(cmp.Compare(x.Ino, y.Ino), cmp.Compare(x.End, y.End))
		})
	}
	l := b.pass
	l.to = to
	if err := cmp.Or(l.step(ctx), ctx.Err()); err != nil {
		b.pass = nil
		b.records.Forget()
		return err
	}
	if !l.done() {
		return nil
	}
	if b.pass = nil; l.failed == nil {
		b.cleared.Store(l.began.UnixNano())
	}
	return l.failed
}

// latePass copies the data that waits for one far peer.
type latePass struct {
	*Keeper
	records *job.Places[meta.Place] // for the next pass
	to      *cluster.Peer
	began   time.Time
	failed  error // of the first extent that could not be copied

	everything bool // all records after at are still to be checked
	at         meta.Place
	places     []meta.Place // further records to check
	found      []meta.Short // records that wait for their batch
}

func (l *latePass) done() bool { return !l.everything && len(l.places)+len(l.found) == 0 }

// step copies one batch. It leaves young extents for the next pass.
func (l *latePass) step(ctx context.Context) error {
	var batch []meta.Place
	for len(l.found) == 0 {
		if l.done() {
			return nil
		}
		if err := cmp.Or(l.find(), ctx.Err()); err != nil {
			return err
		}
	}
	for bytes := int64(0); len(l.found) > 0 && len(batch) < Batch && bytes/lateBatch < l.to.CopyLater; {
		if s := l.found[0]; time.Since(pool.Written(s.Extent.Span.Extent)).Abs() < lateAfter {
			l.records.Add(placeOf(s))
		} else {
			batch, bytes = append(batch, placeOf(s)), bytes+s.Extent.Span.Bytes()
		}
		l.found = l.found[1:]
	}
	return l.copyBatch(ctx, batch)
}

// find checks the next records, and sets l.found.
func (l *latePass) find() error {
	v, err := l.o.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if !l.everything {
		n := min(len(l.places), Batch)
		l.found, err = l.among(v, l.places[:n])
		l.places = l.places[n:]
		return err
	}
	sum, err := v.Safety()
	done := sum.Late[l.to.ID].Extents == 0
	if err == nil && !done {
		l.found, l.at, done, err = v.LateFor(l.to.ID, l.at, WalkStep)
	}
	l.everything = !done
	return err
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
				err = job.Count(ctx, err)
			}
		}
		return job.Done, err
	}
	return job.Job{Name: "age of late copies", Failure: "cannot record how far a peer is behind", Level: level.Homes,
		Every: 2 * time.Second, Begin: func() { clear(noticed) }, Step: step}
}
