//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

func lockBriefly(d Mount, path string) error { return d.Edit(path, File.Lock) }

func overwrite(d Mount, path string) error {
	return d.Edit(path, func(f File) error { return f.WriteAt([]byte("new"), 0) })
}

// locksInLog counts the locks of all sessions. With evict it ends the sessions that have some.
func (h *homeFixture) locksInLog(evict bool) (locks uint64) {
	h.Must(h.first.Ctl(func(ctx context.Context, n *node.Node) error {
		doc, err := n.Sessions(ctx)
		for _, s := range doc.Sessions {
			locks += s.Locks
			if evict && s.Locks > 0 {
				_, err = n.EvictSession(ctx, s.ID, true)
			}
		}
		return err
	}))
	return locks
}

func (h *homeFixture) requireLockCount(when string, want uint64) {
	if got := h.locksInLog(false); got != want {
		h.Failf("%s: the log has %d locks, want %d", when, got, want)
	}
}

// A program locks two files, and has unflushed bytes in the first and in a third. Then its laptop sleeps.
func TestLocksAreRestoredAllOrNoneAfterSleep(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	read := func(d Mount, path string) error { _, err := d.ReadFile(path); return err }
	cases := []struct {
		name, file           string
		delay                time.Duration
		remoteAction         func(Mount, string) error // nil: the session is evicted
		wantFirst, wantThird string                    // their bytes in the end
	}{
		{"read", "second", 40 * time.Second, read, "own", "own"},
		{"another file is locked", "other", 40 * time.Second, lockBriefly, "own", "own"},
		{"locked for a moment", "second", 40 * time.Second, lockBriefly, "old", "own"},
		{"waited for", "second", time.Second, lockBriefly, "old", "own"},
		{"changed", "second", 40 * time.Second, overwrite, "old", "own"},
		{"removed", "second", 40 * time.Second, Mount.Unlink, "old", "own"},
		{"an open file is locked", "third", 40 * time.Second, lockBriefly, "old", "own"},
		{"an open file is changed", "third", 40 * time.Second, overwrite, "old", "new"},
		{"evicted", "", time.Second, nil, "old", "own"},
	}

	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		for _, tc := range cases {
			path := func(file string) string { return "/" + tc.name + " " + file }
			for _, file := range []string{"first", "second", "third", "other"} {
				h.Must(h.first.Use(func(d Mount) error { return d.SaveFile(path(file), []byte("old")) }))
			}

			sleepThroughChange := func() {
				defer laptop.Sleep(false, 2*time.Second)()
				time.Sleep(tc.delay)
				if tc.remoteAction == nil {
					h.locksInLog(true)
				} else {
					h.Must(h.first.Use(func(d Mount) error { return tc.remoteAction(d, path(tc.file)) }))
				}
				time.Sleep(10 * time.Second)
				h.requireLockCount(tc.name+", asleep", 0)
			}

			program := func(first, second, third File) error {
				ownBytes := []byte("own")
				h.Must(cmp.Or(first.Lock(), second.Lock(), first.WriteAt(ownBytes, 0), third.WriteAt(ownBytes, 0)))
				h.Must(first.Lock()) // so this file is reserved
				sleepThroughChange()
				h.Must(second.UnlockAt(0)) // before the laptop knows that its session has ended
				time.Sleep(5 * time.Second)
				if _, err := second.ReadAll(); (err == nil) != (tc.wantFirst == "own") {
					h.Failf("%s: a read under the rest of the lock ends with %v", tc.name, err)
				}
				if err := first.Sync(); err != nil {
					h.requireLockCount(tc.name, 0)
					return err
				}
				h.requireLockCount(tc.name, 2)
				return nil
			}

			err := laptop.Use(func(d Mount) error {
				return d.Edit(path("first"), func(first File) error {
					return d.Edit(path("second"), func(second File) error {
						return d.Edit(path("third"), func(third File) error { return program(first, second, third) })
					})
				})
			})
			if (tc.wantFirst == "own" && err != nil) || (tc.wantFirst != "own" && !errors.Is(err, fault.Ended)) {
				h.Failf("%s: the program ends with %v", tc.name, err)
			}

			h.saved = map[string][]byte{path("first"): []byte(tc.wantFirst), path("third"): []byte(tc.wantThird)}
			if tc.wantThird == "new" {
				h.saved[path("third.conflict-1")] = []byte("own")
			}
			h.checkSaved(h.first)
			h.requireLockCount(tc.name+", closed", 0)
		}
	})
}

// The drive deletes a temporary file when the session of its machine ends. That costs no other lock.
func TestLocksAreRestoredDespiteDeletedTemporaryFile(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		h.Must(laptop.Use(func(d Mount) error {
			return d.Create("/kept", func(kept File) error {
				return d.Create("/temporary", func(temporary File) error {
					h.Must(cmp.Or(kept.Lock(), temporary.Lock(), d.Unlink("/temporary")))
					time.Sleep(5 * time.Second)
					wake := laptop.Sleep(false, 0)
					time.Sleep(2 * time.Minute)
					wake()
					return cmp.Or(kept.WriteAt([]byte("own"), 0), kept.Sync())
				})
			})
		}))
	})
}

// A laptop that is cut off grants shared locks. It keeps them on its return unless another machine has used the file.
func TestOfflineSharedLocksLastUnlessFileIsUsed(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		laptop.Stop()
		laptop.Configure = func(cfg *node.Config) {
			cfg.WhenCutOff = "read"
			cfg.Cache = 64 << 20
		}
		laptop.Start()

		for i, remoteAction := range []func(Mount, string) error{nil, overwrite, lockBriefly} {
			path := fmt.Sprint("/f", i)
			h.awaitHealth()
			h.save(h.first, path, 10)
			h.checkSaved(laptop)
			clear(h.saved)

			lastSaved := path + ".d/last"
			h.saved[lastSaved] = h.rng.bytes(5 * kiB)
			h.Must(laptop.Use(func(d Mount) error { // its flush is delayed, and the network goes first
				return cmp.Or(d.Mkdir(path+".d"), d.Create(lastSaved, func(f File) error {
					return cmp.Or(d.SyncDir(path+".d"), f.WriteAt(h.saved[lastSaved], 0))
				}))
			}))

			laptop.SetSide(memnet.Unplugged)
			time.Sleep(40 * time.Second)
			err := laptop.Use(func(d Mount) error {
				return d.Open(path, func(f File) error {
					if err := f.Lock(); !errors.Is(err, fault.ReadOnly) {
						h.Failf("an exclusive lock: %v", err)
					}

					h.Must(cmp.Or(d.Open(path, File.LockShared), f.LockShared()))
					_, err := f.ReadAll()
					h.Must(err)
					if remoteAction != nil {
						h.Must(h.first.Use(func(d Mount) error { return remoteAction(d, path) }))
					}

					h.Must(d.Open(lastSaved, func(saved File) error {
						defer time.Sleep(30 * time.Second)
						defer laptop.SetSide(0)
						return saved.LockShared()
					}))
					if _, err = f.ReadAll(); err == nil {
						h.requireLockCount("back", 1)
					}
					return err
				})
			})

			if (remoteAction == nil && err != nil) || (remoteAction != nil && !errors.Is(err, fault.Ended)) {
				h.Failf("case %d: the reader ends with %v", i, err)
			}
			h.requireLockCount("closed", 0)
			h.checkSaved(h.first)
		}
	})
}
