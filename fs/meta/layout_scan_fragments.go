package meta

import (
	"encoding/binary"
	"time"

	"dfs/blockstore"
	"dfs/net/clock"
)

// WindowBytes is the size of the windows in which the extents of a file are counted for defragmentation. It equals the
// largest extent.
const WindowBytes = blockstore.MaxBlocks * blockstore.Size

// FragmentedWindow is a window of a file with so many pieces that joining them is worth the cost. Adjacent records that
// cannot be joined, because different snapshots see them, count as one piece.
type FragmentedWindow struct {
	Ino    Ino
	Off    int64     // where the window begins
	Pieces int       // a lower bound if the walk began inside the window
	Newest time.Time // when the youngest piece was written, by its writer's clock
}

// FragmentedWindows returns the windows with more than limit pieces. It reads up to scanLimit records after the cursor,
// and also returns the next cursor; done says that no records are left. The next call reads an incomplete window again,
// so scanLimit must be larger than blockstore.MaxBlocks.
func (v *StateView) FragmentedWindows(
	after ExtentScanCursor, scanLimit, limit int,
) (list []FragmentedWindow, next ExtentScanCursor, done bool, err error) {
	next = after
	done = true

	// windowStart is the cursor before the current window, and lastCursor that of the last record seen.
	windowStart := after
	lastCursor := after
	var window FragmentedWindow
	var previous extentRecord
	ages := recordAgeComparer{r: v.r}
	finishWindow := func() {
		if window.Pieces > limit {
			list = append(list, window)
		}
	}

	err = scan(v.r, keyPrefix('x'), extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		scanLimit--
		if scanLimit < 0 {
			done = false
			return false, nil
		}

		cursor := ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))}
		if off := (cursor.End - 1) / WindowBytes * WindowBytes; window.Pieces == 0 || window.Ino != cursor.Ino ||
			window.Off != off {
			finishWindow()
			window = FragmentedWindow{Ino: cursor.Ino, Off: off}
			windowStart = lastCursor
		}

		rec, err := decodeRecord(cursor.End, b)
		if err != nil {
			return false, err
		}
		lastCursor = cursor
		if rec.striped() || rec.isFarOnly() { // defragmentation leaves these alone
			return true, nil
		}

		splitBySnapshot := false
		ages.inShadow = cursor.Ino.IsShadow()
		if window.Pieces > 0 && rec.Continues(previous.Extent) {
			if splitBySnapshot, err = ages.differInAge(previous, rec); err != nil {
				return false, err
			}
		}

		previous = rec
		if !splitBySnapshot {
			window.Pieces++
		}
		if t := extentCreationTime(rec.Span.Extent); t.After(window.Newest) {
			window.Newest = t
		}
		return true, nil
	})
	if err != nil {
		return nil, after, false, err
	}

	if done {
		finishWindow()
		return list, lastCursor, true, nil
	}

	// The last window is incomplete, so the next call reads it from its start.
	return list, windowStart, false, nil
}

// extentCreationTime returns the creation time of an extent from its ID, by the clock of its writer. If that clock was
// far ahead, the extent counts as old. It reads this peer's clock, so no op may use it.
func extentCreationTime(id blockstore.ID) time.Time {
	t := time.UnixMilli(int64(binary.BigEndian.Uint64(id[:8]) >> 16))
	if clock.IsFarAhead(t, time.Now()) {
		return time.Time{}
	}
	return t
}
