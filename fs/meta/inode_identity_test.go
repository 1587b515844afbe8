package meta

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
)

func TestFileIdentitySurvivesOnlySaveByRename(t *testing.T) {
	for script, wantSame := range map[string]bool{
		"new t, mv t f":                                true,
		"new t, swap t f":                              true,
		"new t, swap f t":                              true,
		"mv f old, new f, rm old":                      true,
		"new t, mv f old, mv t f":                      true,
		"new t, mv f old, ln t f":                      true,
		"ln f g, mv g old, new t, mv t f":              true,
		"mv f old, new f, mv f old, new f":             true,
		"new t, mv t f, ln f h, rm h":                  true,
		"ln f h, rm h, new t, mv t f, new t, mv t f":   true,
		"ln f h, rm f, new t, mv t h, ln h f":          false,
		"ln f h, new t, mv t h, rm f, ln h f":          false,
		"ln f h, rm f, mv h old, new h, ln h f":        false,
		"ln f h, rm f, new f, ln f t, mv t h":          false,
		"ln f h, rm f, new f, ln f t, swap h t":        false,
		"ln f h, rm f, new t, mv t h, ln h g, mv g f":  false,
		"sym s, swap s f, rm f, new f, ln f t, mv t s": false,
		"rm f, new f":                                  false,
		"new t, rm f, mv t f":                          false,
		"mv f old, rm old, new f":                      false,
		"mv f old, wait, new f":                        false,
		"mv f old, su, new f":                          false,
		"mv f old, new f, rm f, new f":                 false,
		"mv f g, wait, new t, mv t g, mv g f":          false,
		"mv f old, new g, wait, mv g f, rm old":        false,
	} {
		d, _ := newDriveWithCopyDirs(t, level.Programs)
		inos := map[string]Ino{"f": d.createFileIn(Root, "f")}
		before := d.stat(inos["f"])
		now := Time(0)
		uid := uint32(0)

		for line := range strings.SplitSeq(script, ", ") {
			words := append(strings.Fields(line), "", "")
			move := Rename{OldDir: Root, OldName: words[1], NewDir: Root, NewName: words[2], UID: uid, Time: now}
			switch words[0] {
			case "new":
				inos[words[1]] = d.mustApply(Create{
					Dir:  Root,
					Name: words[1],
					Type: File,
					UID:  uid,
					Time: now,
				}).Inode.Ino
			case "sym":
				d.mustApply(Create{Dir: Root, Name: words[1], Type: Symlink, Target: "x", UID: uid, Time: now})
			case "swap":
				move.Flags = RenameExchange
				inos[words[1]] = inos[words[2]]
				fallthrough
			case "mv":
				inos[words[2]] = d.mustApply(move).Inode.Ino
			case "ln":
				inos[words[2]] = d.mustApply(Link{Ino: inos[words[1]], Dir: Root, Name: words[2], Time: now}).Inode.Ino
			case "rm":
				d.mustApply(Unlink{Dir: Root, Name: words[1], Time: now})
			case "wait":
				now += Time(6 * time.Second)
			case "su":
				uid++
			}
		}

		if after := d.stat(inos["f"]); bytes.Equal(after.Identity(&Inode{}), before.Identity(&Inode{})) != wantSame {
			t.Errorf("%s: %v became %v", script, before.identity(), after.identity())
		}
	}
}

func TestLineageIsNotStoredBelowItsFormatLevel(t *testing.T) {
	d, dirs := newDriveWithCopyDirs(t, level.Homes)
	f := d.createFileIn(dirs[1], "f")
	d.move(dirs[1], dirs[2], "f")
	if d.stat(f).lineage != (fileLineage{}) || d.stat(dirs[1]).lineage != (fileLineage{}) {
		t.Error("older peers cannot read the inodes")
	}
}
