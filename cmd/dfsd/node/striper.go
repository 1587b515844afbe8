package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/level"
	"dfs/cluster/stage"
	"dfs/cluster/striping"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
)

const (
	stripeRate   = 32 << 20    // rate limit of a walk, in bytes per second
	convertRate  = 256 << 20   // rate limit of requested conversions
	convertAgain = time.Second // pause between attempts, because commits reach the disk with a delay
	convertTries = 100         // attempts without progress after which the rest is left to the walk
	packTries    = 5           // the same if only the packing of small files is left
	// Data that is written after a request is left to the walk, or a busy directory would keep the request busy for
	// ever. The clock of a writer may be ahead by so much.
	clocksApart  = time.Minute
	convertQueue = 64 // maximal number of conversions that wait or are remembered
)

// striper stores files as their layouts ask: as erasure-coded stripes or as replicas. It also packs small files. On the
// leader it converts files that were left alone, on any peer the directories that its user asks for.
type striper struct {
	log      *slog.Logger
	store    *drive.Store
	levels   level.Source
	role     func() cluster.Role
	rewriter *rewrite.Rewriter
	calm     time.Duration // see Config
	started  *atomic.Bool  // set when this peer serves
	leading  *atomic.Bool

	foundPlain func(context.Context) // called by a walk that saw data that is not encrypted

	asked chan *conversion

	mu   sync.Mutex
	list []*conversion // the last ones, oldest first
}

// conversion is a directory whose files must be converted now.
type conversion struct {
	files []meta.Ino
	doc   admin.Conversion // guarded by striper.mu
}

// convert begins to convert files, unless too many conversions wait.
func (s *striper) convert(path string, files []meta.Ino) (admin.Conversion, error) {
	if role := s.role(); role != cluster.Admin {
		// The log would refuse the new stripes and packs, and the other peers would refuse to delete them.
		return admin.Conversion{}, fault.Advise(fault.New("convert", fault.Permission,
			"the files have the layout now, but a peer with the role %s cannot convert them", role),
			"wait until the leader does it, an hour after their last write; or use an admin's machine")
	}
	c := &conversion{files: files, doc: admin.Conversion{Path: path, Running: true, Files: len(files)}}
	doc := c.doc
	select {
	case s.asked <- c:
	default:
		return admin.Conversion{}, fault.New("convert", fault.Busy, "%d conversions wait", convertQueue)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list = append(s.list, c); len(s.list) > convertQueue {
		s.list = s.list[1:]
	}
	return doc, nil
}

// conversion returns the progress of a directory's last conversion.
func (s *striper) conversion(path string) (admin.Conversion, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.list) - 1; i >= 0; i-- {
		if s.list[i].doc.Path == path {
			return s.list[i].doc, nil
		}
	}
	return admin.Conversion{}, fault.New("convert", fault.NotExist, "%s was not converted since this peer started",
		path)
}

// run carries out requested conversions, until ctx ends.
func (s *striper) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case c := <-s.asked:
			s.work(ctx, c)
		}
	}
}

// packs reports whether all members know packs of small files.
func (s *striper) packs() bool { return s.levels.Level() >= level.Packs }

// work converts files until none are left, or no progress is possible.
func (s *striper) work(ctx context.Context, c *conversion) {
	before, lacking := time.Now().Add(clocksApart), 0
	for idle := 0; ; idle++ {
		done, err := s.rewriter.Convert(ctx,
			rewrite.Conversion{Before: before, Rate: convertRate, Files: c.files, Pack: s.packs()})
		err = errors.Join(err, done.Err)
		more := done.Young || done.Left+done.Recount+done.Lacking > 0
		if done.Bytes > 0 || done.Recount > 0 || done.Lacking < lacking {
			idle = 0
		}
		lacking = done.Lacking
		hopeless := errors.Is(err, fault.NoSpace) || errors.Is(err, fault.Unsupported) || idle >= convertTries
		s.mu.Lock()
		c.doc.Bytes += done.Bytes
		c.doc.Stripes += done.Stripes
		c.doc.Packed += done.Packed
		c.doc.Left, c.doc.Note = done.Left+done.Lacking, ""
		switch {
		case err != nil:
			c.doc.Note = err.Error()
		case done.Lacking > 0:
			c.doc.Note = "more copies are still being made"
		case more && hopeless:
			c.doc.Note = "some files are being written; they follow once they are left alone"
		case done.Unripe && idle >= packTries:
			c.doc.Note = "some small files are not packed yet; the leader packs them later"
		}
		c.doc.Running = (more || done.Unripe && idle < packTries) && !hopeless && ctx.Err() == nil
		running := c.doc.Running
		s.mu.Unlock()
		if !running {
			return
		}
		clock.Sleep(ctx, convertAgain)
	}
}

// walk examines all extents now and then, on the leader, if the log has moved.
func (s *striper) walk(ctx context.Context) error {
	tick := time.NewTicker(min(max(s.calm/4, stage.CheckEvery), striping.Every))
	defer tick.Stop()
	var seen uint64 // index at the last walk that left nothing for later
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		v := s.store.Image(0)
		at := v.Index()
		v.Close()
		if !s.leading.Load() || !s.started.Load() || at == seen || s.levels.Level() < level.Stripes {
			continue
		}
		began := time.Now()
		if dirs, err := s.rewriter.Relayout(ctx); dirs > 0 || err != nil && ctx.Err() == nil {
			s.log.Info("files and directories got the new layouts of the directories above them", "directories", dirs,
				"err", err)
		}
		done, err := s.rewriter.Convert(ctx,
			rewrite.Conversion{Before: began.Add(-s.calm), Rate: stripeRate, Pack: s.packs()})
		if err = errors.Join(err, done.Err); err != nil && ctx.Err() == nil {
			s.log.Warn("files are not stored as their layouts ask yet", "pieces", done.Left, "err", err)
		}
		if done.Plain {
			s.foundPlain(ctx)
		}
		if done.Bytes > 0 {
			took := time.Since(began).Round(time.Millisecond)
			s.log.Info("converted files to their layouts", "stripes", done.Stripes, "bytes", done.Bytes, "took", took)
		}
		if done.Packed > 0 {
			s.log.Info("packed small files", "pieces", done.Packed)
		}
		if err == nil && !done.Young && !done.Unripe && done.Left+done.Recount == 0 {
			seen = at
		}
	}
}
