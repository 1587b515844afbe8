package upkeep

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"dfs/fs/meta"
)

const (
	lostTailsEvent    = "files shortened" // the kind of the event
	truncatedPageSize = 4096              // inodes that one view reads
)

// legacyTruncatedFiles has the files that have lost their ends before level.OnlyCopy.
type legacyTruncatedFiles struct {
	lastEvent       uint64 // the last event that a search has followed
	recordedInState bool   // the state lists them

	mu   sync.Mutex
	inos []meta.Ino
}

func (f *legacyTruncatedFiles) get() []meta.Ino {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.inos
}

// FilesWithLostTail returns the files with a lost end that nobody has dealt with.
func (sm *StoreMaintainer) FilesWithLostTail(v *meta.StateView) ([]meta.Inode, error) {
	return v.FilesWithLostTail(sm.legacyTruncated.get())
}

// recordLegacyTruncations finds these files, and enters them in the state. A search reads all inodes, so it follows
// only the event, which released versions share too, and which each start receives again.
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
		if all, after, err = append(all, found...), next, cmp.Or(err, ctx.Err()); err != nil || next == 0 {
			return all, err
		}
	}
}
