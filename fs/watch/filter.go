package watch

import (
	"context"
	"slices"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Filter selects the events that a user sees of one path.
//
// The user sees a name if, at the time of the event, the user could search the directories down to Path, and list those
// from there on. A rename between a name that is seen and one that is not shows as a create or a removal. The same
// holds for the directories above Path, because they take it with them.
type Filter struct {
	Path string // clean and absolute; it need not exist
	May  func(dir acl.FilePerms, want uint32) bool
}

// Event is an event as a user sees it.
type Event struct {
	Index uint64
	Time  meta.Time
	Kind  meta.FileChangeKind // never meta.EventReplace
	Type  meta.InodeType
	Ino   meta.Ino
	Path  string
	From  string // the old path of a rename, or the other path of an exchange
}

const (
	pageBytes  = 1 << 20 // approximate size of the events that Page returns
	eventBytes = 128     // without the paths
	linksMax   = 16      // names under which the change of one file is reported
)

// Page returns the first of the selected events, and the index at which to continue. It never divides an entry. v is
// the state after the last of events.
func (f Filter) Page(
	ctx context.Context, v *meta.StateView, events []LoggedEvent,
) (page []Event, next uint64, err error) {
	builder := pageBuilder{Filter: f, pastTree: newPastTree(v, events)}
	builder.watchedNames = strings.FieldsFunc(f.Path, func(r rune) bool { return r == '/' })

	for i, e := range events {
		if builder.bytes >= pageBytes && e.Index != events[i-1].Index {
			return builder.page, e.Index, nil
		}
		if ctx.Err() != nil {
			return nil, 0, fault.WrapKind("watch", fault.Canceled, ctx.Err())
		}

		switch e.Kind {
		case meta.EventReplace:
		case meta.EventChange:
			err = builder.addChange(e)
		default:
			err = builder.addNameEvent(e)
		}
		if err != nil {
			return nil, 0, err
		}

		builder.pastTree.advance(i)
	}
	return builder.page, v.Index() + 1, nil
}

// pageBuilder is a Page under way.
type pageBuilder struct {
	Filter
	watchedNames []string // the names in Path
	pastTree     *pastTree
	page         []Event
	bytes        int
}

// visiblePath returns the path of e and the number of its names, or "" if the user does not see it.
func (p *pageBuilder) visiblePath(e meta.NameInDir) (path string, depth int, err error) {
	elems, err := p.pastTree.pathTo(e)
	var b strings.Builder
	for i, elem := range elems {
		// Down to Path the user needs only to search a directory. From there on, the user must be able to list it.
		want := uint32(acl.MayRead | acl.MaySearch)
		if i < len(p.watchedNames) {
			want = acl.MaySearch
		}
		if (i < len(p.watchedNames) && elem.name != p.watchedNames[i]) || !p.May(*elem.dir, want) {
			return "", 0, nil
		}
		b.WriteByte('/')
		b.WriteString(elem.name)
	}
	return b.String(), len(elems), err
}

func (p *pageBuilder) add(e LoggedEvent, kind meta.FileChangeKind, path, from string) {
	out := Event{Index: e.Index, Time: e.Time, Kind: kind, Type: e.Type, Ino: e.Ino, Path: path, From: from}
	if n := len(p.page); n > 0 && kind == meta.EventChange && p.page[n-1] == out {
		return
	}
	p.page = append(p.page, out)
	p.bytes += eventBytes + len(path) + len(from)
}

func (p *pageBuilder) addChange(e LoggedEvent) error {
	if e.Ino == meta.Root && len(p.watchedNames) == 0 {
		p.add(e, e.Kind, "/", "")
	}

	inode, err := p.pastTree.inode(e.Ino)
	if err != nil {
		return err
	}

	var paths []string
	for _, name := range inode.names {
		path, depth, err := p.visiblePath(name)
		if err != nil {
			return err
		}
		if path != "" && depth >= len(p.watchedNames) {
			paths = append(paths, path)
		}
	}

	slices.Sort(paths)
	for _, path := range paths[:min(len(paths), linksMax)] {
		p.add(e, e.Kind, path, "")
	}
	return nil
}

func (p *pageBuilder) addNameEvent(e LoggedEvent) error {
	from, _, err := p.visiblePath(e.From)
	if err != nil {
		return err
	}

	to, _, err := p.visiblePath(e.To)
	switch {
	case err != nil:
	case from != "" && to != "":
		if e.Kind == meta.EventRename || from < to { // an exchange has two events
			p.add(e, e.Kind, to, from)
		}
	case to != "":
		p.add(e, meta.EventCreate, to, "")
	case from != "" && e.Kind != meta.EventExchange:
		p.add(e, meta.EventRemove, from, "")
	}
	return err
}
