package meta_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/net/testenv"
)

// makeTree and removeTree return the commands for a directory with the file sub/f.
func makeTree(dir string) string {
	return fmt.Sprintf("mkdir 755 %s; mkdir 755 %[1]s/sub; touch 644 %[1]s/sub/f;", dir)
}

func removeTree(dir string) string {
	return fmt.Sprintf("rm %s/sub/f; rmdir %[1]s/sub; rmdir %[1]s;", dir)
}

// replacements are the ways in which a copy takes the path top/d/sub/f.
var replacements = map[string]string{
	"removed, renamed":          makeTree("top/new") + removeTree("top/d") + "mv top/new top/d;",
	"removed, created":          removeTree("top/d") + makeTree("top/d"),
	"moved, renamed, removed":   makeTree("top/new") + "mv top/d top/old; mv top/new top/d;" + removeTree("top/old"),
	"moved, removed, renamed":   makeTree("top/new") + "mv top/d top/o;" + removeTree("top/o") + "mv top/new top/d;",
	"moved, created, removed":   "mv top/d top/old;" + makeTree("top/d") + removeTree("top/old"),
	"exchanged, removed":        makeTree("top/new") + "swap top/new top/d;" + removeTree("top/new"),
	"emptied, renamed over":     makeTree("top/new") + "rm top/d/sub/f; rmdir top/d/sub; mv top/new top/d;",
	"only the inner directory":  "rm top/d/sub/f; rmdir top/d/sub; mkdir 755 top/d/sub; touch 644 top/d/sub/f;",
	"only the file, moved away": "mv top/d/sub/f top/f; touch 644 top/d/sub/f; rm top/f;",
}

// newHeirDrive returns a drive with a snapshot of top/d/sub/f.
func newHeirDrive(t *testing.T, formatLevel uint32) *closingDrive {
	d := newClosingDrive(t, formatLevel)
	d.run("mkdir 755 top; mkdir 700 top/private;" + makeTree("top/d") + "snapshot top/s")
	return d
}

func TestHeirKeepsFileClosedAfterLeavingItsPath(t *testing.T) {
	const closeFile = "chmod 600 top/d/sub/f;"
	for _, c := range []struct {
		name, script string
		closed       bool
	}{
		{"closed", closeFile, true},
		{"closed, deleted", closeFile + "rm top/d/sub/f", true},
		{"closed by an ACL, deleted", "deny top/d/sub/f; rm top/d/sub/f", true},
		{"closed, saved", closeFile + "touch 644 top/n; mv top/n top/d/sub/f", true},
		{"closed, renamed", closeFile + "mv top/d/sub/f top/d/sub/g", true},
		{"closed, exchanged", closeFile + "touch 644 top/n; swap top/n top/d/sub/f", true},
		{"closed, linked, unlinked", closeFile + "ln top/d/sub/f top/n; rm top/d/sub/f", true},
		{"closed, tree deleted", closeFile + removeTree("top/d"), true},
		{"closed, tree moved", closeFile + "mv top/d top/e", true},
		{"closed, tree replaced", closeFile + replacements["moved, renamed, removed"], true},
		{"moved to a private directory", "mv top/d/sub/f top/private/f", true},
		{"renamed, closed, deleted", "mv top/d/sub/f top/g; chmod 600 top/g; rm top/g", true},
		{"tree moved, closed, deleted", "mv top/d top/e; chmod 600 top/e/sub/f;" + removeTree("top/e"), true},
		{"directory moved, closed, deleted", "mv top/d/sub top/e; chmod 600 top/e/f; rm top/e/f", true},
		{"directory closed, tree deleted", "chmod 700 top/d/sub;" + removeTree("top/d"), true},
		{"directory closed, emptied, tree moved", "chmod 700 top/d/sub; rm top/d/sub/f; mv top/d top/e", true},
		{"tree closed, deleted", "chmod 700 top/d;" + removeTree("top/d"), true},
		{"tree hidden, deleted", "mv top/d top/private/d;" + removeTree("top/private/d"), true},

		{"unchanged", "", false},
		{"deleted", removeTree("top/d"), false},
		{"closed, opened, deleted", closeFile + "chmod 644 top/d/sub/f; rm top/d/sub/f", false},
		{"closed, renamed, opened", closeFile + "mv top/d/sub/f top/g; chmod 644 top/g", false},
		{"hidden, moved back", "mv top/d top/private/d; mv top/private/d top/d", false},
		{"private neighbor deleted", "touch 600 top/d/sub/g; rm top/d/sub/g", false},
	} {
		for way, replace := range replacements {
			for times := 1; times <= 2; times++ {
				t.Run(fmt.Sprintf("%s %d times, then %s", way, times, c.name), func(t *testing.T) {
					d := newHeirDrive(t, level.Newest)
					file := d.stat("top/.snapshots/s/d/sub/f")
					pruner := d.newPruner()

					d.run(strings.Repeat(replace, times) + c.script)
					d.requireClosed(file, c.closed)

					pruner.prune()
					d.requireClosed(file, c.closed)

					d.run("drop top/s")
					pruner.prune()
					if n := d.countKeys("I"); n != 0 {
						t.Errorf("%d keys of tombstones outlive the last snapshot", n)
					}
				})
			}
		}
	}
}

func TestHeirClosesOnlyOlderSnapshots(t *testing.T) {
	d := newHeirDrive(t, level.Newest)
	replace := replacements["moved, renamed, removed"]

	d.run(replace + "snapshot top/s2;" + replace + "chmod 600 top/d/sub/f;" + replace + "snapshot top/s3;" + replace)
	d.newPruner()

	d.requireClosed(d.stat("top/.snapshots/s/d/sub/f"), true)
	d.requireClosed(d.stat("top/.snapshots/s2/d/sub/f"), true)
	d.requireClosed(d.stat("top/.snapshots/s3/d/sub/f"), false)
}

// Peers of the last release apply the same ops, and must reach the same state.
func TestHeirsAreNotRecordedBelowTheirLevel(t *testing.T) {
	d := newHeirDrive(t, level.Cooperation)

	d.run(replacements["removed, renamed"] + "chmod 600 top/d/sub/f; rm top/d/sub/f")

	d.requireClosed(d.stat("top/.snapshots/s/d/sub/f"), false)
	if n := d.countKeys("Ip") + d.countKeys("In"); n != 0 {
		t.Errorf("%d keys of predecessors below their level", n)
	}
}

func TestRebuiltTreeLeavesNoChainOfTombstones(t *testing.T) {
	d := newHeirDrive(t, level.Newest)

	d.run(strings.Repeat("chmod 604 top/d/sub/f;"+replacements["removed, created"], 40))
	d.newPruner()

	if n := d.countKeys("It"); n != 3 {
		t.Errorf("%d tombstones, want those of the snapshot's file and its two directories", n)
	}
	d.requireClosed(d.stat("top/.snapshots/s/d/sub/f"), false)
}

func TestFullTombstoneStillCloses(t *testing.T) {
	d := newHeirDrive(t, level.Newest)
	file := d.stat("top/.snapshots/s/d/sub/f")
	d.run(replacements["removed, created"])

	for i := range 20 {
		d.run(fmt.Sprintf("mv top/d/sub/f top/%d; touch 644 top/d/sub/f", i))
	}
	d.requireClosed(file, false)

	for i := range 20 {
		d.run(fmt.Sprintf("mkdir 755 p%d; mv top/d/sub/f p%[1]d/f; touch 644 top/d/sub/f", i))
	}
	d.run("chmod 600 top/d/sub/f; rm top/d/sub/f")
	d.requireClosed(file, true)
}

// A file that is closed must stay closed, unless a readable file at its path is moved out of a closed directory.
func TestReplacementsNeverReopenAFile(t *testing.T) {
	rng := testenv.Rand(t)
	steps := []string{
		"chmod 600 top/d/sub/f",
		"chmod 700 top/d/sub",
		"snapshot top/sNEW",
		"mv top/d top/NEW;" + makeTree("top/d"),
		"mv top/d/sub top/NEW; mkdir 755 top/d/sub; touch 644 top/d/sub/f",
		"mv top/d/sub/f top/NEW; touch 644 top/d/sub/f",
		"touch 644 top/n; mv top/n top/d/sub/f",
		"rm top/d/sub/f; touch 644 top/d/sub/f",
	}
	steps = append(steps, slices.Sorted(maps.Values(replacements))...)

	for range testenv.ByTier(100, 1000, 10000) {
		d := newHeirDrive(t, level.Newest)
		file := d.stat("top/.snapshots/s/d/sub/f")
		pruner := d.newPruner()
		history, wasClosed := "", false
		for i := range 8 {
			step := strings.ReplaceAll(steps[rng.IntN(len(steps))], "NEW", fmt.Sprint(i))
			for command := range strings.SplitSeq(step, ";") {
				history += command + ";"
				if strings.HasPrefix(command, "mv top/d/sub/f ") && d.stat("top/d/sub").Mode == 0o700 {
					wasClosed = wasClosed && d.stat("top/d/sub/f").Mode == 0o600
				}
				d.run(command)
				if rng.IntN(4) == 0 {
					pruner.prune()
				}

				closed := d.isClosed(closingReader, file)
				if wasClosed && !closed {
					t.Fatalf("the file is open again after %s", history)
				}
				wasClosed = closed
			}
		}
	}
}
