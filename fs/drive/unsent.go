package drive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"dfs/cluster/statelog"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

var errNotServing = fault.New("flush", fault.Busy, "this daemon is starting or stopping")

// CheckJournal returns fault.Busy if the journal may have changes that no flush can send now.
func (d *Mount) CheckJournal() error {
	if !d.Started.Load() {
		return errNotServing
	}
	if problem := d.JournalProblem(d.Roster.NameOf(d.ID.ID())); problem != "" {
		return fault.New("flush", fault.Busy, "%s", problem)
	}
	return nil
}

// JournalProblem says why changes stay in the journal, or returns "". The text calls this peer by the given name.
func (d *Mount) JournalProblem(name string) string {
	if files := d.DescribeUnrescued(); files != "" {
		return files + " are only on " + name + ", until the drive and its quotas have space for them"
	}
	if d.FS == nil && d.Started.Load() { // the state is current, and nothing changes the journal
		d.countOnce.Do(func() { d.needsMount = d.Unsent().Any() })
		if d.needsMount {
			return "changes of an earlier mount may be only on " + name + ", until it starts with --mount"
		}
	}
	return ""
}

// StuckAdvice is the next step for files whose bytes the drive does not take. Another machine may have saved such a
// file since. Removing it would then destroy that version, and it cannot be read here for a copy.
const StuckAdvice = "free up space on the drive, but keep these files"

// describeStuckFiles names these files, or returns "".
func (d *Mount) describeStuckFiles() string {
	var paths []string
	for _, f := range d.FS.StuckFiles() {
		paths = append(paths, d.pathOf(f.Ino))
	}
	return DescribeFiles(paths, len(paths))
}

// AtRisk returns the paths of the files with writes that neither the drive nor the journal has.
func (d *Mount) AtRisk() (paths []string) {
	if d.FS == nil {
		return nil
	}
	_, inos := d.FS.Unsent()
	for _, ino := range inos {
		if !d.isTemporary(ino) {
			paths = append(paths, d.pathOr(ino, d.Delegations.Label(ino).Name))
		}
	}
	return paths
}

// DescribeFiles lists the first few paths for people, and counts the rest of all files.
func DescribeFiles(paths []string, total int) string {
	const pathsMax = 10
	var list []string
	for _, p := range paths[:min(len(paths), pathsMax)] {
		list = append(list, strconv.Quote(p))
	}

	switch rest := total - len(list); {
	case rest == 0:
		return strings.Join(list, ", ")
	case rest < total:
		return fmt.Sprintf("%s and %d more", strings.Join(list, ", "), rest)
	case total == 1:
		return "a file"
	}
	return fmt.Sprint(total, " files")
}

// Unsent counts the changes and closed files in this peer's journals that were never logged. If they cannot be counted,
// the result is Unknown.
func (d *Mount) Unsent() delegate.UnsentCounts {
	u, err := d.countUnsent()
	if err != nil {
		d.Log.Warn("cannot count the unsent changes in the journal", "err", err)
		u.Unknown = true
	}
	return u
}

// UnsentInMemory reports whether the running mount has changes that were not logged. The journal may lack them.
func (d *Mount) UnsentInMemory() bool {
	if d.FS == nil {
		return false
	}
	bytes, atRisk := d.FS.Unsent()
	return bytes > 0 || len(atRisk) > 0 || d.Delegations.Status().Queue > 0 || len(d.FS.PendingCopies()) > 0
}

func (d *Mount) countUnsent() (u delegate.UnsentCounts, err error) {
	dir := d.Data.PartPath("journal")
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return u, nil // there was never a mount
	}

	// Opened for reading: only Append would write.
	j, leftovers, err := journal.Open(dir, 0, journal.Options{Cipher: d.Data.Cipher})
	if err != nil {
		return u, err
	}

	unsealed, err := j.Unsealed()
	for _, s := range unsealed {
		leftovers = append(leftovers, journal.Leftover{Session: s, Gaps: true})
	}
	if err != nil || len(leftovers) == 0 {
		return u, err
	}

	r, at := d.Store.Machine.At(0)
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return u, statelog.ErrFetching
	}

	skip, err := vfs.RevokedRecords(leftovers, v)
	if err != nil {
		return u, err
	}
	return delegate.CountUnsent(r, leftovers, d.FS, skip) // needs no mount
}
