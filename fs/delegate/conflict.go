package delegate

import (
	"context"
	"errors"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// keepRefused keeps the files of a late batch as conflict copies, if another mount has taken their names or has written
// to them. The callers of these ops have been told of success. wait is passed to Options.Overtaken.
func (m *Manager) keepRefused(ctx context.Context, refused []refusal, wait bool) {
	if m.o.Overtaken == nil {
		return
	}
	names := map[meta.Ino]meta.Entry{} // of the inodes that were created after all
	asked := map[meta.Ino]meta.Entry{} // the names that their creators gave them
	commits := map[meta.Ino][]meta.Commit{}
	apply := func(op meta.Op) (meta.Result, error) { return m.applyPatiently(ctx, op) }
	for _, r := range refused {
		var err error
		create, creates := r.op.(meta.Create)
		commit, writes := r.op.(meta.Commit)
		if creates {
			asked[create.Ino] = meta.Entry{Dir: create.Dir, Name: create.Name}
		} else if o, is := r.op.(meta.Link); is {
			delete(asked, o.Ino) // the new name may be taken too, so the copy must stay
		}
		switch op, follows := followCopies(r.op, asked, names); {
		case r.awaited && !(writes && follows): // the caller is told, unless the file of a commit seems gone
			continue
		case creates && errors.Is(r.err, fault.Exist):
			create.Name, _, err = meta.CreateConflictCopy(create, apply)
			m.o.Log.Warn("another mount has taken a name; making a conflict copy", "ino", create.Ino)
		case follows:
			_, err = apply(op)
		case writes && errors.Is(r.err, fault.Conflict):
			commits[commit.Ino] = append(commits[commit.Ino], commit)
		default:
			continue
		}
		if err != nil {
			m.o.Log.Error("a conflict copy lacks a change", "op", meta.Describe(r.op), "err", err)
		} else if creates {
			names[create.Ino] = meta.Entry{Dir: create.Dir, Name: create.Name}
		} else if o, is := r.op.(meta.Rename); is && names[o.Ino].Dir != 0 {
			names[o.Ino] = meta.Entry{Dir: o.NewDir, Name: o.NewName}
		}
	}
	for _, some := range commits {
		m.copyOvertaken(ctx, some, wait)
	}
}

// followCopies reports whether op needs one of the inodes in names, and adapts it to the name of that inode.
func followCopies(op meta.Op, asked, names map[meta.Ino]meta.Entry) (_ meta.Op, follows bool) {
	has := func(ino meta.Ino) bool { return names[ino].Dir != 0 }
	switch o := op.(type) {
	case meta.Create:
		o.Delegate = false
		return o, has(o.Dir)
	case meta.Unlink:
		same := asked[o.Ino] == meta.Entry{Dir: o.Dir, Name: o.Name}
		o.Name = names[o.Ino].Name
		return o, has(o.Ino) && same
	case meta.Rename: // outside a batch nothing would protect a replaced file that others have written to
		o.OldDir, o.OldName = names[o.Ino].Dir, names[o.Ino].Name
		return o, has(o.Ino) && (o.Over == meta.Nothing || has(o.Over))
	}
	return op, slices.ContainsFunc(meta.Touches(op).Inos, has)
}

// applyPatiently sends op to the log, past the queue. It waits while this mount is cut off, as just after a sleep.
func (m *Manager) applyPatiently(ctx context.Context, op meta.Op) (meta.Result, error) {
	for {
		r, err := m.withRecalls(m.metadata.ApplyUnreleased)(ctx, op)
		if ctx.Err() != nil || !errors.Is(err, fault.CutOff) && (m.leased() || !errors.Is(err, fault.ReadOnly)) {
			return r, err
		}
		pause(ctx)
	}
}
