package meta_test

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

const closingOwner, closingReader = 1, 2

// closingDrive is a drive whose files belong to closingOwner and the group of that number.
type closingDrive struct {
	*metatest.Local
	t   *testing.T
	now meta.Time
}

func newClosingDrive(t *testing.T, formatLevel uint32) *closingDrive {
	return newClosingDriveOn(t, mem.New(), formatLevel)
}

func newClosingDriveOn(t *testing.T, store kv.Store, formatLevel uint32) *closingDrive {
	local, err := metatest.NewLocal(store, metatest.LocalOptions{Level: formatLevel})
	d := &closingDrive{Local: local, t: t}
	d.must(err)
	return d
}

func (d *closingDrive) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *closingDrive) stat(name string) meta.Inode {
	d.t.Helper()
	v := meta.NewView(d.Machine().At(0))
	defer v.Close()
	n, err := v.Stat(meta.Root)
	for part := range strings.SplitSeq(name, "/") {
		if err == nil && part != "." {
			n, err = v.Lookup(n.Ino, part)
		}
	}
	d.must(err)
	return n
}

// run applies commands that look like those of a shell, separated by semicolons. They are an hour apart, unless they
// begin with "then".
func (d *closingDrive) run(script string) {
	d.t.Helper()
	for command := range strings.SplitSeq(script, ";") {
		words := strings.Fields(command)
		if len(words) == 0 {
			continue
		}
		if words[0] == "then" {
			words = words[1:]
		} else {
			d.now += meta.Time(time.Hour)
		}
		_, err := d.Apply(d.t.Context(), d.opOf(words[0], words[1], words[len(words)-1]))
		d.must(err)
	}
}

func (d *closingDrive) opOf(verb, first, last string) meta.Op {
	dir := d.stat(path.Dir(last)).Ino
	name := path.Base(last)
	mode, _ := strconv.ParseUint(first, 8, 32) // only some verbs begin with a mode
	create := meta.Create{Dir: dir, Name: name, Mode: uint32(mode), UID: closingOwner, GID: closingOwner, Time: d.now}

	switch verb {
	case "mkdir":
		create.Type = meta.Dir
		return create
	case "touch":
		create.Type = meta.File
		return create
	case "symlink":
		create.Type = meta.Symlink
		create.Target = "target"
		return create
	case "deny": // an ACL that lets everybody read but closingReader
		list := acl.ACL{
			{Tag: acl.UserObj, Perm: 6},
			{Tag: acl.User, ID: closingReader},
			{Tag: acl.GroupObj, Perm: 4},
			{Tag: acl.Mask, Perm: 4},
			{Tag: acl.Other, Perm: 4},
		}
		return meta.SetXattr{Ino: d.stat(last).Ino, Name: meta.AccessACL, Value: list.Append(nil), Time: d.now}
	case "chmod":
		return meta.SetAttr{Ino: d.stat(last).Ino, Mask: meta.SetMode, Mode: uint32(mode), Time: d.now}
	case "atime": // of the live file, which may be in the trash
		return meta.SetAttr{Ino: meta.LiveIno(d.stat(last).Ino), Mask: meta.SetAtime, Atime: d.now, Time: d.now}
	case "mv", "swap":
		op := meta.Rename{OldName: path.Base(first), NewDir: dir, NewName: name, Time: d.now, UID: closingOwner}
		op.OldDir = d.stat(path.Dir(first)).Ino
		if verb == "swap" {
			op.Flags = meta.RenameExchange
		}
		return op
	case "ln":
		return meta.Link{Ino: d.stat(first).Ino, Dir: dir, Name: name, Time: d.now}
	case "rm":
		return meta.Unlink{Dir: dir, Name: name, Time: d.now}
	case "discard": // a file that was never flushed
		return meta.Unlink{Dir: dir, Name: name, Time: d.now, Unflushed: true}
	case "rmdir":
		return meta.Rmdir{Dir: dir, Name: name, Time: d.now}
	case "trash":
		return meta.SetTrashRetention{Dir: d.stat(last).Ino, Keep: 1 << 20}
	case "snapshot":
		return meta.TakeSnapshot{Dir: dir, Name: name, Time: d.now}
	case "drop":
		return meta.DropSnapshot{Dir: dir, Name: name}
	}
	d.t.Fatalf("unknown verb %q", verb)
	return nil
}

// isClosed reports whether a file of a snapshot is closed to a user who is in no group.
func (d *closingDrive) isClosed(uid uint32, file meta.Inode) bool {
	d.t.Helper()
	v := meta.NewView(d.Machine().At(0))
	defer v.Close()
	verdict, err := v.ClosedSince(acl.Subject{UID: uid, In: func(uint32) bool { return false }}, file)
	d.must(err)
	return verdict.Closed
}

// requireClosed checks the verdict for closingReader, and that the file is open to root and its owner.
func (d *closingDrive) requireClosed(file meta.Inode, closed bool) {
	d.t.Helper()
	for uid, want := range map[uint32]bool{0: false, closingOwner: false, closingReader: closed} {
		if got := d.isClosed(uid, file); got != want {
			d.t.Errorf("closed to user %d: %v, want %v", uid, got, want)
		}
	}
}

func TestClosedSinceFollowsRightsAndPlaces(t *testing.T) {
	const (
		tree   = "mkdir 755 top; mkdir 755 top/a; mkdir 755 top/a/b; touch 644 top/a/b/f; mkdir 700 top/private;"
		save   = "touch 644 top/a/b/new; mv top/a/b/new top/a/b/f;"
		hide   = "mv top/a/b/f top/private/f;"
		later  = "snapshot top/later;"
		remove = "rm top/a/b/f; rmdir top/a/b;"
		group  = "chmod 750 top/a; chmod 640 top/a/b/f;" // the reader is in the group, but that is unknown
	)
	for _, c := range []struct {
		name, before, after string
		closed              bool
	}{
		{"unchanged", "", "", false},
		{"file closed", "", "chmod 600 top/a/b/f", true},
		{"file closed and opened", "", "chmod 600 top/a/b/f; chmod 444 top/a/b/f", false},
		{"directory closed", "", "chmod 700 top/a", true},
		{"directory only searchable", "", "chmod 711 top/a", false},
		{"directory with the mode of the file", "", "chmod 644 top/a/b", true},
		{"top closed", "", "chmod 700 top", true},
		{"moved to a private directory", "", hide, true},
		{"moved to a public directory", "", "mv top/a/b/f f", false},
		{"moved out of a closed directory", "", "mv top/a/b/f f; chmod 700 top/a", false},
		{"moved, and its name used again", "", hide + "touch 644 top/a/b/f", true},
		{"directory moved", "", "mv top/a top/private/a", true},
		{"directory moved out of the top", "", "mkdir 700 other; mv top/a other/a", true},

		{"replaced", "", save, false},
		{"successor closed", "", save + "chmod 600 top/a/b/f", true},
		{"successor moved, known to the trash", "trash .", save + save + hide, true},
		{"successor moved, with a late atime", "trash .", save + hide + "atime top/.snapshots/s/a/b/f", true},
		{"successor moved, known to a snapshot", "", save + later + hide, true},
		{"successor moved to a public directory", "trash .", save + "mv top/a/b/f f", false},
		{"deleted", "trash .", "rm top/a/b/f", false},
		{"deleted, directory closed", "trash .", "rm top/a/b/f; chmod 711 top/a/b", true},
		{"deleted, directory closed like its parent", "chmod 711 top/a", "rm top/a/b/f; chmod 711 top/a/b", true},
		{"deleted from an unlistable directory", "chmod 711 top/a/b", "rm top/a/b/f", false},
		{"deleted with its directory", "", remove, false},
		{"nearest directory moved", "", remove + "mv top/a top/private/a", true},
		{"directory replaced", "", remove + "mkdir 700 top/a/b", true},
		{"both replaced", "", remove + "mkdir 755 top/a/b; touch 600 top/a/b/f", true},

		{"moved, then replaced", "", hide + later + "touch 644 top/new; mv top/new top/private/f", true},
		{"moved, then deleted", "", hide + later + "rm top/private/f", true},
		{"moved, then seen in the trash", "trash .", hide + later + "rm top/private/f; snapshot top/last;" +
			"atime top/.snapshots/s/a/b/f", true},
		{"moved to a public directory, then deleted", "", "mv top/a/b/f top/f;" + later + "rm top/f", false},
		{"moved back, then deleted", "", hide + later + "mv top/private/f top/a/b/f; snapshot top/last;" +
			remove, false},
		{"moved, then deleted with its new directory", "mkdir 755 top/private/d",
			"mv top/a/b/f top/private/d/f;" + later + "rm top/private/d/f; rmdir top/private/d", true},
		{"directory moved, then deleted", "", "mv top/a/b top/private/b;" + later +
			"rm top/private/b/f; rmdir top/private/b; rmdir top/a", true},

		{"private link added", "", "ln top/a/b/f top/private/f", false},
		{"only a new private link left", "", "ln top/a/b/f top/private/f; rm top/a/b/f", true},
		{"only an old private link left", "ln top/a/b/f top/private/f", "rm top/a/b/f", true},
		{"a public link left", "ln top/a/b/f top/f", hide, false},
		{"only a link outside the top left", "mkdir 700 other; ln top/a/b/f other/f", "rm top/a/b/f", true},
		{"all links deleted", "ln top/a/b/f top/private/f", "rm top/private/f; rm top/a/b/f", false},

		{"group, unchanged", group, "", false},
		{"group, unchanged links", group + "ln top/a/b/f top/private/f", "", false},
		{"group, deleted", group, remove, false},
		{"group, replaced", group, "touch 640 top/a/b/new; mv top/a/b/new top/a/b/f", false},
		{"group, mode changed", group, "chmod 660 top/a/b/f", true},
	} {
		for _, formatLevel := range []uint32{level.SafeDefaults, level.Newest} { // without and with tombstones
			t.Run(fmt.Sprintf("%s at level %d", c.name, formatLevel), func(t *testing.T) {
				d := newClosingDrive(t, formatLevel)
				d.run(tree + c.before + "; snapshot top/s")
				file := d.stat("top/.snapshots/s/a/b/f")

				d.run(c.after)

				d.requireClosed(file, c.closed)
			})
		}
	}
}
