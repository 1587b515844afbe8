package upkeep

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"dfs/fs/meta"
)

const (
	lostTailsEvent    = "files shortened" // kind of the event that reports truncated files
	truncatedPageSize = 4096              // inodes scanned per view
)

// legacyTruncatedFiles lists the files that lost their unsynced tails before level.OnlyCopy, when the state did not
// record such losses yet.
type legacyTruncatedFiles struct {
	lastEvent       uint64 // events up to this one have been handled
	recordedInState bool   // inos has been recorded in the replicated state

	mu   sync.Mutex
	inos []meta.Ino
}

func (f *legacyTruncatedFiles) get() []meta.Ino {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inos
}

// FilesWithLostTail returns the files that lost their tails in a power cut, unless the loss has been resolved.
func (sm *StoreMaintainer) FilesWithLostTail(v *meta.StateView) ([]meta.Inode, error) {
	return v.FilesWithLostTail(sm.legacyTruncated.get())
}

// recordLegacyTruncations finds the files of legacyTruncatedFiles and records them in the state. The search scans all
// inodes, so it runs only after a lostTailsEvent. Older releases send that event too, and a peer receives it again
// after each start.
func (sm *StoreMaintainer) recordLegacyTruncations(ctx context.Context) error {
	files := &sm.legacyTruncated
	recent := sm.Events.Since(files.lastEvent)
	needsSearch := false
	for _, e := range recent.Events {
		needsSearch = needsSearch || e.Kind == lostTailsEvent
	}

	if needsSearch {
		inos, err := sm.findLegacyTruncations(ctx)
		if err != nil {
			return err
		}
		files.mu.Lock()
		files.inos = inos
		files.recordedInState = false
		files.mu.Unlock()
	}

	files.lastEvent = recent.Next
	if files.recordedInState {
		return nil
	}

	for part := range slices.Chunk(files.get(), meta.ReportMax) {
		if _, err := sm.Store.Apply(ctx, meta.RecordLostFileTails{Inos: part}); err != nil {
			return err
		}
	}
	files.recordedInState = true
	return nil
}

func (sm *StoreMaintainer) findLegacyTruncations(ctx context.Context) (all []meta.Ino, _ error) {
	for after := meta.Ino(0); ; {
		v, err := sm.Store.NewestFullView()
		if err != nil {
			return nil, err
		}
		found, next, err := v.UnlistedLostTails(after, truncatedPageSize)
		v.Close()

		all = append(all, found...)
		if err := cmp.Or(err, ctx.Err()); err != nil || next == 0 {
			return all, err
		}
		after = next
	}
}
