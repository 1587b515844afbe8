package backup

import (
	"context"
	"os"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Files with parity are first stored as copies, which take up to twice the room of their stripes. So restic writes in
// rounds, and pauses while each round is converted.
const (
	roundDivisor    = 3       // a round is this part of the free space
	roundBytesMin   = 2 << 20 // a drive with smaller rounds is full
	writeRateMax    = 1 << 30 // bytes a second that restic may write
	pollIntervalMin = 10 * time.Millisecond
	spaceFreedDelay = 3 * time.Second // the peers delete copies and report their room within this time
)

// hasStripedLayout reports whether a layout in the directory has parity, or may have.
func (r *restoreRun) hasStripedLayout(ctx context.Context) bool {
	tree, err := r.Client.TreeSettings(ctx, r.Dir, false)
	return err != nil || slices.ContainsFunc(tree.Directories, func(d admin.DirSettings) bool {
		layout, err := placement.ParseLayout(d.Layout)
		return err == nil && layout.IsStriped()
	})
}

// convertInRounds accompanies restic until ctx ends.
func (r *restoreRun) convertInRounds(ctx context.Context, restic *os.Process, note func(string)) {
	for r.awaitRound(ctx) {
		resume := pauseProcess(restic)
		r.makeRoom(ctx, note)
		resume()
	}
}

// awaitRound waits until the mount has written a round. It returns false if ctx has ended.
func (r *restoreRun) awaitRound(ctx context.Context) bool {
	var lastWritten, writtenLimit uint64
	for wait := time.Duration(0); clock.Sleep(ctx, wait) && ctx.Err() == nil; {
		st, err := r.Client.Status(ctx)
		wait = time.Second
		if err != nil || st.Space == nil {
			continue
		}
		written := st.Self.WrittenBytes
		roundBytes := st.Space.FreeBytes / roundDivisor
		switch {
		case writtenLimit == 0 && roundBytes < roundBytesMin:
			continue
		case writtenLimit == 0:
			writtenLimit = written + uint64(roundBytes)
		case written >= writtenLimit, written < lastWritten: // a new daemon counts from zero
			return true
		}
		lastWritten = written
		wait = max(pollIntervalMin, time.Duration(float64(writtenLimit-written)/writeRateMax*float64(time.Second)))
	}
	return false
}

// makeRoom converts the restored files, and waits for the room. Errors are only noted: the rest may fit anyway.
func (r *restoreRun) makeRoom(ctx context.Context, note func(string)) {
	note("converting the restored files to stripes, to free up space for the rest")
	conversion, err := r.Client.ApplyLayouts(ctx, r.Dir)
	for err == nil && conversion.Running && clock.Sleep(ctx, time.Second/4) {
		conversion, err = r.Client.Conversion(ctx, r.Dir)
	}
	if err != nil {
		conversion.Note = fault.Text(err)
	}
	if conversion.Note != "" && (err != nil || conversion.Left > 0) && ctx.Err() == nil {
		note("some files stay as copies: " + conversion.Note)
	}
	for free := int64(-1); conversion.Bytes > 0; clock.Sleep(ctx, spaceFreedDelay) {
		st, err := r.Client.Status(ctx)
		if err != nil || st.Space == nil || st.Space.FreeBytes <= free+free/roundDivisor {
			return
		}
		free = st.Space.FreeBytes
	}
}
