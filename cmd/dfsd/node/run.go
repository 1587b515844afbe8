package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"dfs/cluster/fault"
	"dfs/cluster/state"
)

// flushWithin is the time limit for flushing dirty bytes at the end.
const flushWithin = 5 * time.Second

// endWithin is the time limit for telling the others that this daemon ends.
const endWithin = time.Second

// choreEvery is the pause between two rounds of a regular check.
const choreEvery = 250 * time.Millisecond

// stopped is the longest pause between two rounds. After a longer one this process was stopped, or its machine was
// suspended.
const stopped = 3 * time.Second

// stage is a group of goroutines that begin and end together. The stages of a node end in the opposite order of their
// beginning, so that each goroutine outlives those that use it.
type stage struct {
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup
	fail context.CancelCauseFunc
}

// newStage returns a stage whose goroutines do not end with the process's context. The first one that fails calls fail.
func newStage(fail context.CancelCauseFunc) *stage {
	s := &stage{fail: fail}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

func (s *stage) run(what string, fn func(context.Context) error) {
	s.wg.Go(func() {
		if err := fn(s.ctx); err != nil && s.ctx.Err() == nil {
			s.fail(fault.Wrap(what, err))
		}
	})
}

func (s *stage) end() {
	s.stop()
	s.wg.Wait()
}

// exit ends a running daemon.
type exit struct {
	mu   sync.Mutex
	fail context.CancelCauseFunc // nil before Run
}

func (e *exit) set(fail context.CancelCauseFunc) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fail = fail
}

// possible reports whether the daemon runs.
func (e *exit) possible() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fail != nil
}

// quit ends Run with an error.
func (e *exit) quit(err error) {
	e.mu.Lock()
	fail := e.fail
	e.mu.Unlock()
	if fail != nil {
		fail(err)
	}
}

// Run runs the peer until ctx ends or it cannot go on. When it returns, dirty bytes are flushed (or reported as lost),
// the mount is gone, lease and leadership are given up, and everything is closed.
func (n *Node) Run(ctx context.Context) error { return n.data.diskFailed(n.runToEnd(ctx)) }

func (n *Node) runToEnd(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	n.exit.set(fail)
	err := n.run(ctx, fail)
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		if err == nil || errors.Is(err, fault.Closed) ||
			errors.Is(err, context.Canceled) { // err is a consequence of cause
			err = cause
		}
	} else if cause != nil && errors.Is(err, context.Canceled) && !n.started.Load() {
		err = nil // it was stopped while it waited for the others
	}
	var strange *dataDirError
	if err != nil && !errors.As(err, &strange) {
		if gone := n.data.inPlace(); gone != nil { // err only tells how the loss was noticed
			n.log.Info("ended", "err", err)
			err = gone
		}
	}
	if errors.As(err, &strange) {
		// Open files cannot be flushed any more: closing them would take forever, and could damage newer data.
		n.presence.gossip.Close()
		return err
	}
	return errors.Join(err, n.close())
}

func (n *Node) run(ctx context.Context, fail context.CancelCauseFunc) (err error) {
	guard := newStage(fail)
	defer guard.end()
	guard.run("data directory", n.data.guardParts)
	guard.run("membership", n.endMembership)

	links := newStage(fail) // needs nothing
	defer links.end()
	links.run("transport", n.net.Run)
	links.run("addresses", n.location.run)
	links.run("beacons", n.neighbours.run)
	links.run("gossip", n.presence.gossip.Run)
	links.run("block store", n.upkeep.blocks.Run)
	links.run("pool", n.pool.Run)

	log := newStage(fail) // needs links
	defer log.end()
	log.run("log", n.ownLog.run)
	log.run("cache", n.mounted.driver.Run)
	log.run("newcomers", n.introductions.run)

	chores := newStage(fail) // needs the log
	defer chores.end()
	chores.run("presence", func(ctx context.Context) error {
		defer n.mounted.endWatch()
		return n.presence.run(ctx)
	})
	chores.run("records", n.records().run)
	chores.run("leader's chores", n.lead.run)
	chores.run("orphans", n.lead.reap)
	chores.run("busiest leads", func(ctx context.Context) error {
		next := &candidates{roster: n.roster, absences: n.house.absences, net: n.net, pool: n.pool}
		return n.store.group.FollowBusiest(ctx, next.fit)
	})
	chores.run("audit", n.auditor.run)
	n.house.start(chores)
	n.upkeep.start(chores)

	mount, err := n.mounted.mountEarly(ctx, fail)
	if err != nil {
		return err
	}
	defer func() { n.mounted.endMount(ctx, mount, err) }()
	if err := n.arrival().begin(ctx); err != nil {
		return err
	}
	defer n.resign()
	n.session.begun.Store(true)
	defer n.session.begun.Store(false)
	sidecar := newStage(fail) // needs the log
	defer sidecar.end()
	sidecar.run("control plane", n.plane.Run)
	if n.mounted.fs != nil {
		own := newStage(fail) // needs the log
		defer func() {
			own.end()
			n.mounted.endJournal()
		}()
		own.run("delegations", n.mounted.delegations.Run)
		files := newStage(fail)
		defer n.mounted.flushAll(files)
		defer n.mounted.ending.Store(true) // however this ends, the end does not wait for an absent cluster
		files.run("files", n.mounted.fs.Run)
		defer func() { n.mounted.endMount(ctx, mount, err) }() // before the parts it needs
		if err := n.mounted.serve(ctx); err != nil {
			return err
		}
	}
	n.upkeep.surveyBriefly(ctx)
	n.presence.heard()
	n.started.Store(true)
	n.log.Info("serving", "peer", n.id.ID().Short(), "listen", n.net.Addr(), "mount", n.cfg.Mount)
	<-ctx.Done()
	switch why := context.Cause(ctx); {
	case errors.Is(why, ErrAgain):
		n.log.Info("stopping for a restart")
	case !errors.Is(why, context.Canceled):
		n.log.Error("stopping because of an error", "err", why)
	}
	n.mounted.ending.Store(true)
	n.started.Store(false)
	if errors.Is(context.Cause(ctx), context.Canceled) {
		n.house.absences.leave()
	}
	return nil
}

// flushAll ends the files' goroutines, which flush all changes.
func (d *mounted) flushAll(files *stage) {
	late := time.AfterFunc(flushWithin, func() {
		d.log.Error("not everything could be flushed in time", "bytes", d.fs.Dirty())
	})
	defer late.Stop()
	files.end()
}

// resign tells the others that this daemon will answer no more.
func (n *Node) resign() {
	n.house.absences.ending.Wait()
	n.store.group.Resign()
	ctx, cancel := context.WithTimeout(context.Background(), endWithin)
	defer cancel()
	if _, err := n.store.propose(ctx, state.EndSession{Session: n.session.id.Load()}); err != nil {
		n.log.Info("the session was left to expire", "err", err)
	}
}
