//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// These scenarios check the promises of commit=writeback in docs/files.md.

func setLayout(m *Machine, dir, text string) {
	m.home.Logf("%s: layout set %s %s", m, dir, text)
	mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Layout, error) { return n.SetLayout(ctx, dir, text) })
}

// writeBackHome is a server, and a laptop that stores nothing. So a power cut of the laptop takes all that it has not
// sent. Requests take time, so a call that takes none was answered early.
type writeBackHome struct {
	*scenario
	server, laptop *Machine
}

func runWriteBackHome(t *testing.T, test func(writeBackHome)) {
	Run(t, func(h *Home) {
		link := memnet.Link{Rate: 100 * mbit, Delay: 2 * time.Millisecond}
		server := h.Add(Hardware{Capacity: vastCapacity, Link: link}, nil)
		laptop := h.Add(Hardware{Link: link}, server)
		s := &scenario{Home: h, members: []*Machine{server, laptop}}
		s.awaitHealth()
		test(writeBackHome{s, server, laptop})
	})
}

// newTree lets the server make a directory with commit=writeback. Its subdirectories busy and quiet each have the old
// files doc and other, and so has a sibling of the tree whose name ends in -outside. The laptop acquires only busy.
func (w writeBackHome) newTree() (top string) {
	top = w.newName("/tree")
	w.Must(w.server.Use(func(d Mount) error { return d.Mkdir(top) }))
	for _, dir := range []string{"busy", "quiet", ".." + top + "-outside"} {
		w.Must(runSaver(w.server, top, func(s savingProcess) error {
			return cmp.Or(s.saveInPlace(dir+"/doc", "old"), s.saveInPlace(dir+"/other", "old"))
		}))
	}

	setLayout(w.server, top, "commit=writeback")
	w.awaitWriteBack(top + "/busy")
	return top
}

// awaitWriteBack keeps the laptop busy in dir until it answers early there.
func (w writeBackHome) awaitWriteBack(dir string) {
	w.Await("the laptop answers early in "+dir, func() error { return errUnless(w.answersEarlyWhenBusy(dir)) })
	w.Must(w.laptop.Use(func(d Mount) error { return d.SyncDir(dir) }))
}

// answersEarlyWhenBusy works in dir for two seconds, and reports whether the last new file has needed no request.
func (w writeBackHome) answersEarlyWhenBusy(dir string) (early bool) {
	for range 20 {
		time.Sleep(100 * time.Millisecond)
		early = w.isEarly(dir, "create probe; write probe new; close probe")
		w.run(dir, "unlink probe")
	}
	return early
}

// run makes calls on the laptop.
func (w writeBackHome) run(dir, calls string) {
	w.Must(runSaver(w.laptop, dir, func(s savingProcess) error { return s.runCalls(calls) }))
}

func (w writeBackHome) isEarly(dir, calls string) bool {
	start := time.Now()
	w.run(dir, calls)
	return time.Since(start) == 0
}

func (w writeBackHome) cutLaptopPower() {
	w.CutPower(w.laptop)
	startAndAwaitReady(w.Home, w.laptop)
}

// onServer returns the files below dir.
func (w writeBackHome) onServer(dir string) treeContents {
	tree := treeContents{}
	w.Must(runSaver(w.server, dir, func(s savingProcess) error { return s.readTree("", tree) }))
	return tree
}

func (w writeBackHome) mustHave(name string, allowed ...string) {
	got, exists := w.onServer(path.Dir(name))[path.Base(name)]
	if !exists {
		got = "nothing"
	}
	for _, want := range allowed {
		if got == want {
			return
		}
	}
	w.Failf("the server finds %.40q in %s, want one of %.40q", got, name, allowed)
}

// This shows that the other scenarios can lose changes at all.
func TestWriteBackAnswersEarlyAndCanLoseLastMoment(t *testing.T) {
	runWriteBackHome(t, func(w writeBackHome) {
		busy := w.newTree() + "/busy"

		if !w.isEarly(busy, "create tmp; write tmp draft; close tmp; rename tmp doc") {
			w.Failf("a save has waited for the server")
		}
		w.cutLaptopPower()

		w.mustHave(busy+"/doc", "old")
	})
}

// The new file may be inline, logged or stored, and its new name delegated or not.
func TestWriteBackRenameLeavesOldOrWholeNewFile(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	pauses := []time.Duration{0, 105, 5, 50, 125} // in milliseconds; a batch leaves after 100

	for _, target := range []string{"/busy/doc", "/quiet/doc", "-outside/doc"} {
		t.Run(target[1:], func(t *testing.T) {
			runWriteBackHome(t, func(w writeBackHome) {
				for i, pause := range pauses {
					top := w.newTree()
					draft := strings.TrimSpace(strings.Repeat("draft ", []int{1, 60, 10}[i%3]))

					w.run("/", fmt.Sprintf("create %s; write %[1]s %s; close %[1]s; rename %[1]s %[3]s",
						top+"/busy/tmp", draft, top+target))
					time.Sleep(pause * time.Millisecond)
					w.cutLaptopPower()

					if target == "/busy/doc" {
						w.mustHave(top+target, "old", draft)
					} else { // the rename has waited for the log
						w.mustHave(top+target, draft)
					}
				}
			})
		})
	}
}

// So git's branch never names an object that is lost, although the two are in different directories.
func TestWriteBackNameChangeInLogFollowsClosedFiles(t *testing.T) {
	for name, change := range map[string]func(d Mount, top string) error{
		"rename":   func(d Mount, top string) error { return d.Rename(top+"/quiet/other", top+"/quiet/doc", 0) },
		"link out": func(d Mount, top string) error { return d.Link(top+"/busy/object", top+"-outside/link") },
	} {
		t.Run(name, func(t *testing.T) {
			runWriteBackHome(t, func(w writeBackHome) {
				top := w.newTree()
				w.run(top, "create busy/object; write busy/object draft; close busy/object")
				w.run(top, "extend busy/doc; write busy/doc draft; close busy/doc")

				w.Must(w.laptop.Use(func(d Mount) error { return change(d, top) }))
				w.cutLaptopPower()

				w.mustHave(top+"/busy/object", "draft")
				w.mustHave(top+"/busy/doc", "old draft")
			})
		})
	}
}

// The laptop never pauses, so its queue is never empty.
func TestWriteBackLosesOnlyLastSecond(t *testing.T) {
	testenv.NeedAll(t, "restarts daemons")
	runWriteBackHome(t, func(w writeBackHome) {
		busy := w.newTree() + "/busy"
		const pause = 40 * time.Millisecond

		var savedAt []time.Time
		for i := range 100 {
			w.run(busy, fmt.Sprintf("create f%d; write f%[1]d %s; close f%[1]d", i, strings.Repeat("draft ", 1+i%13)))
			w.run(busy, fmt.Sprintf("extend doc; write doc %d; close doc", i))
			w.run(busy, fmt.Sprintf("truncate other; write other %d; close other", i))
			savedAt = append(savedAt, time.Now())
			time.Sleep(pause)
		}
		safeUntil := time.Now().Add(-sentWithin)
		w.cutLaptopPower()

		tree := w.onServer(busy)
		wantLog := "old"
		lastSafe := 0
		for i := 0; savedAt[i].Before(safeUntil); i++ {
			wantLog += fmt.Sprint(" ", i)
			lastSafe = i
			if got := strings.Count(tree[fmt.Sprint("f", i)], "draft"); got != 1+i%13 {
				w.Failf("f%d has %d of its %d parts, and was closed %v before the last second", i, got, 1+i%13,
					safeUntil.Sub(savedAt[i]))
			}
		}
		if !strings.HasPrefix(tree["doc"], wantLog) {
			w.Failf("the appended file has %q, want at least %q", tree["doc"], wantLog)
		}
		var version int
		if _, err := fmt.Sscan(tree["other"], &version); tree["other"] != "" && (err != nil || version < lastSafe) {
			w.Failf("the overwritten file has %q, want version %d or a later one", tree["other"], lastSafe)
		}
	})
}

// Only the truncation of the last save may have reached the log.
func TestWriteBackOverwriteKeepsOldBytesSomewhere(t *testing.T) {
	testenv.NeedAll(t, "restarts daemons")
	for _, trash := range []string{"7d", "off"} {
		t.Run("trash="+trash, func(t *testing.T) {
			runWriteBackHome(t, func(w writeBackHome) {
				setLayout(w.server, "/", "trash="+trash)
				for _, pause := range []time.Duration{0, 103 * time.Millisecond, 110 * time.Millisecond} {
					doc := w.newTree() + "/busy/doc"
					draft := strings.TrimSpace(strings.Repeat("draft ", 200))

					w.run("/", fmt.Sprintf("truncate %s; write %[1]s %s; close %[1]s", doc, draft))
					time.Sleep(pause)
					w.cutLaptopPower()

					if trash == "off" {
						w.mustHave(doc, draft)
					} else if len(w.trashAt(doc)) == 0 {
						w.mustHave(doc, "old")
					}
				}
			})
		})
	}
}

func TestWriteBackShowsEveryClosedFileToOtherMounts(t *testing.T) {
	runWriteBackHome(t, func(w writeBackHome) {
		for _, c := range []struct{ calls, name, want string }{
			{"create new; write new draft; close new", "new", "draft"},
			{"extend doc; write doc draft; close doc", "doc", "old draft"},
			{"truncate doc; write doc draft; close doc", "doc", "draft"},
			{"create tmp; write tmp draft; close tmp; rename tmp doc", "doc", "draft"},
		} {
			busy := w.newTree() + "/busy"
			w.run(busy, c.calls)
			w.server.mustHave(path.Join(busy, c.name), encodeWords(c.want))
		}
	})
}

func TestWriteBackLogsChmodThatTakesAccessAway(t *testing.T) {
	runWriteBackHome(t, func(w writeBackHome) {
		for _, name := range []string{"/busy/doc", "/busy"} {
			top := w.newTree()
			w.run(top, "extend busy/doc; write busy/doc secret; close busy/doc")

			w.Must(w.laptop.Use(func(d Mount) error { return d.Chmod(top+name, 0o700) }))
			w.cutLaptopPower()

			w.Must(w.server.Use(func(d Mount) error {
				st, err := d.Stat(top + name)
				if err == nil && st.Mode != 0o700 {
					err = fmt.Errorf("%s has the mode %o again", name, st.Mode)
				}
				return err
			}))
		}
	})
}

func TestWriteBackEndsAtOnce(t *testing.T) {
	testenv.NeedAll(t, "restarts daemons")
	for name, end := range map[string]func(w writeBackHome, top string) (busy string){
		"auto on the writer": func(w writeBackHome, top string) string {
			setLayout(w.laptop, top, "commit=auto")
			return top + "/busy"
		},
		"auto on another machine": func(w writeBackHome, top string) string {
			setLayout(w.server, top, "commit=auto")
			return top + "/busy"
		},
		"close": func(w writeBackHome, top string) string {
			setLayout(w.server, top, "commit=close")
			return top + "/busy"
		},
		"auto below": func(w writeBackHome, top string) string {
			setLayout(w.laptop, top+"/busy", "commit=auto")
			return top + "/busy"
		},
		"move out": func(w writeBackHome, top string) string {
			w.run("/", "rename "+top+"/busy "+top+"-outside/moved")
			return top + "-outside/moved"
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWriteBackHome(t, func(w writeBackHome) {
				top := w.newTree()
				w.run(top, "create busy/before; write busy/before draft; close busy/before")
				busy := end(w, top)
				w.cutLaptopPower()
				w.mustHave(busy+"/before", "draft")

				busy = end(w, w.newTree())
				if w.isEarly(busy, "extend doc; write doc draft; close doc") || w.answersEarlyWhenBusy(busy) {
					w.Failf("%s still has write-back caching", busy)
				}
			})
		})
	}
}

func TestWriteBackLeavesHardLinkedFilesAlone(t *testing.T) {
	testenv.NeedAll(t, "restarts daemons")
	runWriteBackHome(t, func(w writeBackHome) {
		top := w.newTree()
		w.Must(w.server.Use(func(d Mount) error { return d.Link(top+"/busy/doc", top+"-outside/link") }))
		w.awaitWriteBack(top + "/busy")

		w.run(top, "extend busy/doc; write busy/doc draft; close busy/doc")
		w.cutLaptopPower()

		w.mustHave(top+"-outside/link", "old draft")
	})
}

func TestWriteBackKeepsWhatWasReportedSafe(t *testing.T) {
	testenv.NeedAll(t, "restarts daemons")
	for name, makeSafe := range map[string]func(w writeBackHome, busy string){
		"fsync":        func(w writeBackHome, busy string) { w.run(busy, "extend doc; fsync doc") },
		"wait durable": func(w writeBackHome, busy string) { w.awaitDurable(busy) },
		"snapshot": func(w writeBackHome, busy string) {
			mustCtl(w.server, func(ctx context.Context, n *node.Node) (admin.SnapshotTaken, error) {
				return n.CreateSnapshot(ctx, path.Dir(busy), "now", false)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWriteBackHome(t, func(w writeBackHome) {
				busy := w.newTree() + "/busy"
				w.run(busy, "create tmp; write tmp draft; close tmp; rename tmp doc")

				makeSafe(w, busy)
				w.cutLaptopPower()

				w.mustHave(busy+"/doc", "draft")
			})
		})
	}
}

func (w writeBackHome) awaitDurable(dir string) {
	w.Await(dir+" is durable", func() error { return errUnless(isDurable(w.laptop, dir)) })
}

// Both machines keep one directory busy in turn, and each reads what the other has written.
func TestWriteBackIsNoSlowerForMachinesThatTakeTurns(t *testing.T) {
	testenv.NeedAll(t, "plays two hundred saves")
	runWriteBackHome(t, func(w writeBackHome) {
		timeInCalls := func(dir string) (total time.Duration) {
			for turn := range 20 {
				m := w.members[turn%2]
				for range 5 {
					start := time.Now()
					w.Must(runSaver(m, dir, func(s savingProcess) error {
						_, err := s.drive.ReadFile(dir + "/doc")
						return cmp.Or(err, s.runCalls("create tmp; write tmp draft; close tmp; rename tmp doc"),
							s.runCalls("extend other; write other draft; close other"))
					}))
					total += time.Since(start)
					time.Sleep(100 * time.Millisecond)
				}
			}
			return total
		}

		top := w.newTree()
		withRule, without := timeInCalls(top+"/quiet"), timeInCalls(top+"-outside")
		if withRule > without*11/10 {
			w.Failf("the calls take %v on the fake clock, and %v with the default", withRule, without)
		}
	})
}
