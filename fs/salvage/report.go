package salvage

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"dfs/net/escape"
)

// Report is the result of a salvage. Paths with unprintable bytes are quoted as in Go.
type Report struct {
	Schema  int       `json:"schema"`
	Cluster string    `json:"cluster"`
	Index   uint64    `json:"index"`       // of the last log entry in the metadata that was used
	Changed time.Time `json:"last_change"` // the newest ctime of any file

	// Checkpoint is when the metadata was taken, if it is that of a further disk.
	Checkpoint time.Time `json:"checkpoint,omitzero"`
	// OtherHistories are the directories whose files need a run of their own, with Options.MetadataFrom.
	OtherHistories []string `json:"other_histories,omitempty"`
	// FarStates are not copied either. The newest comes first.
	FarStates []FarPeerRecoveryPoint `json:"far_states,omitempty"`

	Files       int64 `json:"files"` // names of whole files, links and other things except directories
	Directories int64 `json:"directories"`
	Bytes       int64 `json:"bytes"` // written, also into partial files

	Missing []LostFile `json:"missing"`
	Doubts  []string   `json:"doubts"`         // reasons why changes may be missing that cannot be listed
	Notes   []string   `json:"notes"`          // things that have cost no bytes and no names
	List    string     `json:"list,omitempty"` // a file in the target with Missing and Doubts
}

// FarPeerRecoveryPoint is an earlier state of which a peer with --copy-later has got all bytes.
type FarPeerRecoveryPoint struct {
	Time time.Time `json:"time"`
	Path string    `json:"path"` // for Options.Only
}

// LostFile is a file that was not copied whole.
type LostFile struct {
	Path    string  `json:"path"` // in the drive
	Size    int64   `json:"size"`
	Ranges  []Range `json:"ranges,omitempty"` // the lost bytes, if they are known
	Cause   string  `json:"cause"`
	Partial string  `json:"partial,omitempty"` // the file in the target with the other bytes; zeros replace lost ones
}

// Range is a range of bytes in a file.
type Range struct {
	Offset int64 `json:"offset"`
	Length int64 `json:"length"`
}

// IsComplete reports whether nothing is missing, and nothing is in doubt.
func (r Report) IsComplete() bool { return len(r.Missing) == 0 && len(r.Doubts) == 0 }

// WriteList writes the doubts and the losses for people. It shows at most maxRanges ranges of a file.
func (r Report) WriteList(w io.Writer, maxRanges int) {
	for _, d := range r.Doubts {
		fmt.Fprintln(w, "warning:", d)
	}
	for _, l := range r.Missing {
		fmt.Fprintf(w, "missing: %s (%d bytes): %s\n", l.Path, l.Size, l.Cause)
		for i, x := range l.Ranges {
			if i == maxRanges {
				fmt.Fprintf(w, "  and %d more ranges\n", len(l.Ranges)-i)
				break
			}
			fmt.Fprintf(w, "  %d bytes at offset %d\n", x.Length, x.Offset)
		}
		if l.Partial != "" {
			fmt.Fprintf(w, "  the rest is in %s\n", l.Partial)
		}
	}
}

func (r *Report) addNote(format string, args ...any) {
	r.Notes = append(r.Notes, oneLine(format, args))
}

func (r *Report) addDoubt(format string, args ...any) {
	r.Doubts = append(r.Doubts, oneLine(format, args))
}

func oneLine(format string, args []any) string {
	return strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")
}

// addRange adds n lost bytes, which come after all earlier ones.
func (l *LostFile) addRange(off, n int64, cause string) {
	if l.Cause == "" {
		l.Cause = cause
	}
	if last := len(l.Ranges) - 1; last >= 0 && l.Ranges[last].Offset+l.Ranges[last].Length == off {
		l.Ranges[last].Length += n
	} else {
		l.Ranges = append(l.Ranges, Range{off, n})
	}
}

// printable quotes a path that could control a terminal, or that JSON cannot hold.
func printable(path string) string { return escape.Quote(path, strconv.IsPrint) }
