//go:build linux

package home

import (
	"bytes"
	"cmp"
	"fmt"
	"testing"
	"time"

	"dfs/fs/drive"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// requireFileContent checks the bytes of a file. nil stands for no file.
func (c *homeFixture) requireFileContent(m *Machine, p string, want []byte) {
	c.Must(m.Use(func(d Mount) error {
		if got, err := d.ReadFile(p); (err == nil) != (want != nil) || !bytes.Equal(got, want) {
			c.Failf("%s: %s has %v (%v), want %v", m.Name, p, fileModel{data: got}, err, fileModel{data: want})
		}
		return nil
	}))
}

// A laptop loses its link during a cp, which fails. The server saves another version. The commit of a small draft is
// already on its way then.
func TestFailedSaveBecomesConflictCopyOfNewerVersion(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		for _, size := range []int{4 * kiB, 7 << 20} {
			name := fmt.Sprint("/", size)
			draft := c.rng.bytes(size)
			newer := c.rng.bytes(size)
			c.Must(c.first.Use(func(d Mount) error { return d.SaveFile(name, []byte("old")) }))

			if laptop.Use(func(d Mount) error {
				return d.open(name, vfs.OpenMode{Write: true, Trunc: true}, func(f File) error {
					laptop.Move(1)
					return cmp.Or(f.WriteAt(draft, 0), f.Sync())
				})
			}) == nil {
				c.Failf("%s was saved without a link", name)
			}

			c.Must(c.first.Use(func(d Mount) error {
				return d.open(name, vfs.OpenMode{Write: true, Trunc: true}, func(f File) error {
					return cmp.Or(f.WriteAt(newer, 0), f.Sync())
				})
			}))

			laptop.Move(0)
			c.awaitHealth()
			time.Sleep(20 * time.Second)

			c.requireFileContent(c.first, name, newer)
			c.requireFileContent(laptop, name, newer)
			c.requireFileContent(c.first, name+".conflict-1", draft)
			c.requireFileContent(c.first, name+".conflict-2", nil)
			if _, told := rescuedFiles(laptop)[name+".conflict-1"]; !told {
				c.Failf("no event names the copy of %s", name)
			}

			for _, fails := range []bool{true, false} {
				if err := laptop.Use(func(d Mount) error { return d.Edit(name, File.Sync) }); (err != nil) != fails {
					c.Failf("fsync of %s: %v; want an error: %v", name, err, fails)
				}
			}
		}
	})
}

// A laptop is away with unflushed bytes in open files, and the server changes each of these files.
func TestUnflushedBytesMergeOrConflictAfterAbsence(t *testing.T) {
	at := func(off int, text string) func(File) error {
		return func(f File) error { return f.WriteAt([]byte(text), off) }
	}

	const end = int(vfs.AtEnd)
	cases := []struct {
		name           string
		laptop, server func(File) error
		want           string
		copy           []byte
	}{
		{"/disjoint", at(0, "LL"), at(2, "SS"), "LLSS....", nil},
		{"/appends", at(end, "LL"), at(end, "SS"), "........SSLL", nil},
		{"/header", at(0, "LL"), at(end, "SS"), "LL......SS", nil},
		{"/overlap", func(f File) error { return cmp.Or(at(0, "L")(f), at(2, "LL")(f)) }, at(3, "SS"),
			"...SS...", []byte("L\x00LL")},
		{"/cut", at(0, "LL"), func(f File) error { return f.m.Truncate("/cut", 4) }, "....", []byte("LL")},
		{"/rotated", at(end, "LL"), func(f File) error { return f.m.Truncate("/rotated", 1) }, ".", []byte("LL")},
	}

	for _, away := range []struct {
		length time.Duration
		sleeps bool
	}{{5 * time.Second, false}, {time.Minute, false}, {time.Minute, true}, {drive.SessionExpiry + time.Minute, true}} {
		t.Run(fmt.Sprint(away.length, " asleep ", away.sleeps), func(t *testing.T) {
			if away.length >= time.Minute {
				testenv.NeedAll(t, "waits for a minute or more")
			}
			runWithServers(t, 1, func(c *homeFixture) {
				laptop := c.join(Hardware{Link: serverHardware.Link})
				action := func(Mount) error {
					back := func() { laptop.Move(0) }
					if away.sleeps {
						back = laptop.Sleep(false, 0)
					} else {
						laptop.Move(1)
					}

					over := time.After(away.length)
					for _, k := range cases {
						c.Must(c.first.Use(func(d Mount) error { return d.Edit(k.name, k.server) }))
					}
					<-over
					back()
					c.awaitHealth()
					time.Sleep(20 * time.Second)
					return nil
				}

				for _, k := range cases {
					c.Must(c.first.Use(func(d Mount) error { return d.SaveFile(k.name, []byte("........")) }))
					inner := action
					action = func(d Mount) error {
						err := d.Edit(k.name, func(f File) error {
							c.Must(cmp.Or(k.laptop(f), inner(d)))
							_ = f.Sync() // it reports the flushes that have failed
							if k.copy != nil && (at(0, "X")(f) == nil || f.Sync() == nil) {
								c.Failf("the descriptor of %s still works", k.name)
							}
							return nil
						})
						if (err != nil) != (k.copy != nil) {
							c.Failf("close of %s: %v", k.name, err)
						}
						return nil
					}
				}

				c.Must(laptop.Use(action))
				for _, k := range cases {
					c.requireFileContent(c.first, k.name, []byte(k.want))
					c.requireFileContent(c.first, k.name+".conflict-1", k.copy)
				}
			})
		})
	}
}
