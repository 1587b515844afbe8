package trash

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"dfs/cluster/fault"
	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// After a search for intruders, the next one waits for searchPause for each searchReads entries and files that it read.
const (
	searchPause = 50 * time.Millisecond
	searchReads = 1000
)

// Changes remembers the files that may have become intruders since the last search: those that were written, and those
// that only the trash keeps since then. It is safe for concurrent use.
type Changes struct{ files job.Places[meta.Ino] }

var _ state.Subscriber = (*Changes)(nil)

// Applied implements state.Subscriber.
func (c *Changes) Applied(e state.Applied) {
	for _, change := range e.Changes {
		if what, ok := change.What.(*meta.Change); ok {
			for _, d := range what.Data {
				c.files.Add(d.Ino)
			}
			for _, ino := range what.Trashed {
				c.files.Add(ino)
			}
		}
	}
}

// Reset implements state.Subscriber.
func (c *Changes) Reset(uint64) { c.files.Forget() }

// overLimit returns the entries to drop if the trash has too many bytes. The oldest go only for an excess that a search
// has found no intruder for.
func (k *Keeper) overLimit(ctx context.Context, v *meta.Image, t meta.Trash, now time.Time) ([]meta.Trashed, error) {
	excess := sizeOf(t) - k.limit
	if k.limit == 0 || excess <= 0 {
		k.excess = 0
		return nil, nil
	}
	if k.excess <= 0 {
		if now.Sub(k.searched).Abs() < time.Duration(k.suspects.reads/searchReads)*searchPause {
			return nil, nil
		}
		k.searched = now
		if err := k.search(ctx, t.Entries); err != nil {
			k.suspects.files = nil
			return nil, err
		}
		if excess = min(excess, k.suspects.total-k.limit); excess <= 0 { // an intruder may have left since v
			return nil, nil
		}
		if due := k.suspects.intruders(excess, k.limit); len(due) > 0 {
			return due, nil
		}
		k.excess = excess
	}
	due, freed, err := oldest(ctx, v, min(excess, k.excess))
	k.excess -= freed
	return due, err
}

// sizeOf returns the bytes that count for the limit.
func sizeOf(t meta.Trash) int64 { return t.Bytes() + int64(t.Entries)*entryBytes }

// suspects are the files of the trash that are intruders, or would be if the limit fell by half. An intruder must not
// push older files out of the trash: it alone is larger than the limit, or it was written after its last name was
// removed, and so may go on growing.
type suspects struct {
	files map[meta.Ino]suspect // nil: unknown
	large int64                // all files with more bytes are suspects
	index uint64               // of the state in which they were searched
	total int64                // size of the trash in that state
	reads int                  // of that search
}

type suspect struct {
	bytes   int64
	written bool           // after its last name was removed
	entries []meta.Trashed // the oldest first
}

// search brings the suspects up to date in a trash with so many entries.
func (k *Keeper) search(ctx context.Context, entries uint64) error {
	changed, everything := k.Changes.files.Take(cmp.Compare[meta.Ino])
	v, err := k.View() // the view of the step may be older than these changes
	if err != nil {
		return err
	}
	defer v.Close()
	t, err := v.Trash()
	if err != nil {
		return err
	}
	s := &k.suspects
	if s.reads = 0; everything || s.files == nil || k.limit-entryBytes < s.large || uint64(len(changed)) > entries {
		s.files, s.large = map[meta.Ino]suspect{}, k.limit/2
		err = s.readAll(ctx, v)
	} else {
		err = s.readChanged(ctx, v, changed)
	}
	s.index, s.total = v.Index(), sizeOf(t)
	return err
}

// stat returns a file, and whether it has blocks that only the trash keeps.
func (s *suspects) stat(v *meta.Image, ino meta.Ino) (st meta.Inode, kept bool, err error) {
	s.reads++
	if st, err = v.Stat(ino); errors.Is(err, fault.NotExist) {
		return st, false, nil
	}
	return st, err == nil && st.Type == meta.File && st.InTrash() && st.Blocks > 0, err
}

// judge notes whether a file is a suspect. entries are its newest ones, the oldest first.
func (s *suspects) judge(st meta.Inode, entries []meta.Trashed) bool {
	written := st.DataGen > entries[len(entries)-1].Key.Index
	if !written && bytesOf(st) <= s.large {
		delete(s.files, st.Ino)
		return false
	}
	s.files[st.Ino] = suspect{bytesOf(st), written, entries}
	return true
}

func (s *suspects) readAll(ctx context.Context, v *meta.Image) error {
	return oldestFirst(ctx, v, 0, func(e meta.Trashed) (bool, error) {
		if s.reads++; e.Type != meta.File {
			return true, nil
		}
		st, kept, err := s.stat(v, e.Ino)
		if kept {
			s.judge(st, append(s.files[e.Ino].entries, e))
		}
		return true, err
	})
}

// readChanged judges the changed files, and the suspects that have lost entries.
func (s *suspects) readChanged(ctx context.Context, v *meta.Image, changed []meta.Ino) error {
	for _, ino := range changed {
		delete(s.files, ino)
	}
	sought := map[meta.Ino]meta.Inode{}
	for _, ino := range slices.AppendSeq(changed, maps.Keys(s.files)) {
		st, kept, err := s.stat(v, ino)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if !kept || len(s.files[ino].entries) != int(st.TrashEntries()) {
			if delete(s.files, ino); kept {
				sought[ino] = st
			}
		}
	}
	return s.seek(ctx, v, sought)
}

// seek judges files. The trash has no index by inode, so it reads the entries since the last search, and then ever
// longer stretches of the log before them. It ends when it has the newest entry of each file, and all of each suspect.
func (s *suspects) seek(ctx context.Context, v *meta.Image, sought map[meta.Ino]meta.Inode) error {
	end := v.Index() + 1
	for n := end - min(s.index, v.Index()); len(sought) > 0 && end > 0; n *= 2 {
		from := end - min(n, end)
		found := map[meta.Ino][]meta.Trashed{}
		err := oldestFirst(ctx, v, from, func(e meta.Trashed) (bool, error) {
			if _, is := sought[e.Ino]; is && e.Key.Index < end {
				found[e.Ino] = append(found[e.Ino], e)
			}
			s.reads++
			return e.Key.Index < end, nil
		})
		if err != nil {
			return err
		}
		for ino, entries := range found {
			st, entries := sought[ino], append(entries, s.files[ino].entries...)
			if !s.judge(st, entries) || len(entries) == int(st.TrashEntries()) {
				delete(sought, ino)
			}
		}
		end = from
	}
	return nil
}

// intruders returns the entries of the largest intruders, until these cover the excess.
func (s *suspects) intruders(excess, limit int64) (due []meta.Trashed) {
	largestFirst := func(a, b suspect) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), a.entries[0].Key.Compare(b.entries[0].Key))
	}
	for _, file := range slices.SortedFunc(maps.Values(s.files), largestFirst) {
		if excess <= 0 || len(due) >= stepMax {
			break
		}
		if file.written || file.bytes+entryBytes > limit {
			due = append(due, file.entries...)
			excess -= file.bytes
		}
	}
	return due
}
