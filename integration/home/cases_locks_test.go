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
func (c *homeFixture) locksInLog(evict bool) (locks uint64) {
	c.Must(c.first.Ctl(func(ctx context.Context, n *node.Node) error {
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

func (c *homeFixture) requireLockCount(when string, want uint64) {
	if got := c.locksInLog(false); got != want {
		c.Failf("%s: the log has %d locks, want %d", when, got, want)
	}
}

// A program locks two files, and has unflushed bytes in the first and in a third. Then its laptop sleeps.
func TestLocksAreRestoredAllOrNoneAfterSleep(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	read := func(d Mount, path string) error { _, err := d.ReadFile(path); return err }
	cases := []struct {
		name, file   string
		after        time.Duration
		meanwhile    func(Mount, string) error // nil: the session is evicted
		first, third string                    // their bytes in the end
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

	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		for _, tc := range cases {
			path := func(file string) string { return "/" + tc.name + " " + file }
			for _, file := range []string{"first", "second", "third", "other"} {
				c.Must(c.first.Use(func(d Mount) error { return d.SaveFile(path(file), []byte("old")) }))
			}

			nap := func() {
				defer laptop.Sleep(false, 2*time.Second)()
				time.Sleep(tc.after)
				if tc.meanwhile == nil {
					c.locksInLog(true)
				} else {
					c.Must(c.first.Use(func(d Mount) error { return tc.meanwhile(d, path(tc.file)) }))
				}
				time.Sleep(10 * time.Second)
				c.requireLockCount(tc.name+", asleep", 0)
			}

			program := func(first, second, third File) error {
				own := []byte("own")
				c.Must(cmp.Or(first.Lock(), second.Lock(), first.WriteAt(own, 0), third.WriteAt(own, 0)))
				c.Must(first.Lock()) // so this file is reserved
				nap()
				c.Must(second.UnlockAt(0)) // before the laptop knows that its session has ended
				time.Sleep(5 * time.Second)
				if _, err := second.ReadAll(); (err == nil) != (tc.first == "own") {
					c.Failf("%s: a read under the rest of the lock ends with %v", tc.name, err)
				}
				if err := first.Sync(); err != nil {
					c.requireLockCount(tc.name, 0)
					return err
				}
				c.requireLockCount(tc.name, 2)
				return nil
			}

			err := laptop.Use(func(d Mount) error {
				return d.Edit(path("first"), func(first File) error {
					return d.Edit(path("second"), func(second File) error {
						return d.Edit(path("third"), func(third File) error { return program(first, second, third) })
					})
				})
			})
			if (tc.first == "own" && err != nil) || (tc.first != "own" && !errors.Is(err, fault.Ended)) {
				c.Failf("%s: the program ends with %v", tc.name, err)
			}

			c.saved = map[string][]byte{path("first"): []byte(tc.first), path("third"): []byte(tc.third)}
			if tc.third == "new" {
				c.saved[path("third.conflict-1")] = []byte("own")
			}
			c.checkSaved(c.first)
			c.requireLockCount(tc.name+", closed", 0)
		}
	})
}

// The drive deletes a temporary file when the session of its machine ends. That costs no other lock.
func TestLocksAreRestoredDespiteDeletedTemporaryFile(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		c.Must(laptop.Use(func(d Mount) error {
			return d.Create("/kept", func(kept File) error {
				return d.Create("/temporary", func(temporary File) error {
					c.Must(cmp.Or(kept.Lock(), temporary.Lock(), d.Unlink("/temporary")))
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
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		laptop.Stop()
		laptop.Configure = func(cfg *node.Config) {
			cfg.WhenCutOff = "read"
			cfg.Cache = 64 << 20
		}
		laptop.Start()

		for i, meanwhile := range []func(Mount, string) error{nil, overwrite, lockBriefly} {
			path := fmt.Sprint("/f", i)
			c.awaitHealth()
			c.save(c.first, path, 10)
			c.checkSaved(laptop)
			clear(c.saved)

			last := path + ".d/last"
			c.saved[last] = c.rng.bytes(5 * kiB)
			c.Must(laptop.Use(func(d Mount) error { // its flush is delayed, and the network goes first
				return cmp.Or(d.Mkdir(path+".d"), d.Create(last, func(f File) error {
					return cmp.Or(d.SyncDir(path+".d"), f.WriteAt(c.saved[last], 0))
				}))
			}))

			laptop.Move(memnet.Unplugged)
			time.Sleep(40 * time.Second)
			err := laptop.Use(func(d Mount) error {
				return d.Open(path, func(f File) error {
					if err := f.Lock(); !errors.Is(err, fault.ReadOnly) {
						c.Failf("an exclusive lock: %v", err)
					}

					c.Must(cmp.Or(d.Open(path, File.LockShared), f.LockShared()))
					_, err := f.ReadAll()
					c.Must(err)
					if meanwhile != nil {
						c.Must(c.first.Use(func(d Mount) error { return meanwhile(d, path) }))
					}

					c.Must(d.Open(last, func(saved File) error {
						defer time.Sleep(30 * time.Second)
						defer laptop.Move(0)
						return saved.LockShared()
					}))
					if _, err = f.ReadAll(); err == nil {
						c.requireLockCount("back", 1)
					}
					return err
				})
			})

			if (meanwhile == nil && err != nil) || (meanwhile != nil && !errors.Is(err, fault.Ended)) {
				c.Failf("case %d: the reader ends with %v", i, err)
			}
			c.requireLockCount("closed", 0)
			c.checkSaved(c.first)
		}
	})
}
