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
func (h *homeFixture) requireFileContent(m *Machine, p string, want []byte) {
	h.Must(m.Use(func(d Mount) error {
		if got, err := d.ReadFile(p); (err == nil) != (want != nil) || !bytes.Equal(got, want) {
			h.Failf("%s: %s has %v (%v), want %v", m.Name, p, fileModel{data: got}, err, fileModel{data: want})
		}
		return nil
	}))
}

// A laptop loses its link during a cp, which fails. The server saves another version. The commit of a small draft is
// already on its way then.
func TestFailedSaveBecomesConflictCopyOfNewerVersion(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		for _, size := range []int{4 * kiB, 7 << 20} {
			name := fmt.Sprint("/", size)
			draft := h.rng.bytes(size)
			newer := h.rng.bytes(size)
			h.Must(h.first.Use(func(d Mount) error { return d.SaveFile(name, []byte("old")) }))

			if laptop.Use(func(d Mount) error {
				return d.open(name, vfs.OpenMode{Write: true, Trunc: true}, func(f File) error {
					laptop.SetSide(1)
					return cmp.Or(f.WriteAt(draft, 0), f.Sync())
				})
			}) == nil {
				h.Failf("%s was saved without a link", name)
			}

			h.Must(h.first.Use(func(d Mount) error {
				return d.open(name, vfs.OpenMode{Write: true, Trunc: true}, func(f File) error {
					return cmp.Or(f.WriteAt(newer, 0), f.Sync())
				})
			}))

			laptop.SetSide(0)
			h.awaitHealth()
			time.Sleep(20 * time.Second)

			h.requireFileContent(h.first, name, newer)
			h.requireFileContent(laptop, name, newer)
			h.requireFileContent(h.first, name+".conflict-1", draft)
			h.requireFileContent(h.first, name+".conflict-2", nil)
			if _, reported := rescuedFiles(laptop)[name+".conflict-1"]; !reported {
				h.Failf("no event names the copy of %s", name)
			}

			for _, wantErr := range []bool{true, false} {
				if err := laptop.Use(func(d Mount) error { return d.Edit(name, File.Sync) }); (err != nil) != wantErr {
					h.Failf("fsync of %s: %v; want an error: %v", name, err, wantErr)
				}
			}
		}
	})
}

// A laptop is away with unflushed bytes in open files, and the server changes each of these files.
func TestUnflushedBytesMergeOrConflictAfterAbsence(t *testing.T) {
	writeAt := func(off int, text string) func(File) error {
		return func(f File) error { return f.WriteAt([]byte(text), off) }
	}

	const end = int(vfs.AtEnd)
	cases := []struct {
		name           string
		laptop, server func(File) error
		want           string
		wantCopy       []byte
	}{
		{"/disjoint", writeAt(0, "LL"), writeAt(2, "SS"), "LLSS....", nil},
		{"/appends", writeAt(end, "LL"), writeAt(end, "SS"), "........SSLL", nil},
		{"/header", writeAt(0, "LL"), writeAt(end, "SS"), "LL......SS", nil},
		{"/overlap", func(f File) error { return cmp.Or(writeAt(0, "L")(f), writeAt(2, "LL")(f)) }, writeAt(3, "SS"),
			"...SS...", []byte("L\x00LL")},
		{"/cut", writeAt(0, "LL"), func(f File) error { return f.mount.Truncate("/cut", 4) }, "....", []byte("LL")},
		{"/rotated", writeAt(end, "LL"), func(f File) error { return f.mount.Truncate("/rotated", 1) },
			".", []byte("LL")},
	}

	for _, absence := range []struct {
		length time.Duration
		sleeps bool
	}{{5 * time.Second, false}, {time.Minute, false}, {time.Minute, true}, {drive.SessionExpiry + time.Minute, true}} {
		t.Run(fmt.Sprint(absence.length, " asleep ", absence.sleeps), func(t *testing.T) {
			if absence.length >= time.Minute {
				testenv.NeedAll(t, "waits for a minute or more")
			}
			runWithServers(t, 1, func(h *homeFixture) {
				laptop := h.join(Hardware{Link: serverHardware.Link})
				action := func(Mount) error {
					bringBack := func() { laptop.SetSide(0) }
					if absence.sleeps {
						bringBack = laptop.Sleep(false, 0)
					} else {
						laptop.SetSide(1)
					}

					absenceEnd := time.After(absence.length)
					for _, tc := range cases {
						h.Must(h.first.Use(func(d Mount) error { return d.Edit(tc.name, tc.server) }))
					}
					<-absenceEnd
					bringBack()
					h.awaitHealth()
					time.Sleep(20 * time.Second)
					return nil
				}

				for _, tc := range cases {
					h.Must(h.first.Use(func(d Mount) error { return d.SaveFile(tc.name, []byte("........")) }))
					inner := action
					action = func(d Mount) error {
						err := d.Edit(tc.name, func(f File) error {
							h.Must(cmp.Or(tc.laptop(f), inner(d)))
							_ = f.Sync() // it reports the flushes that have failed
							if tc.wantCopy != nil && (writeAt(0, "X")(f) == nil || f.Sync() == nil) {
								h.Failf("the descriptor of %s still works", tc.name)
							}
							return nil
						})
						if (err != nil) != (tc.wantCopy != nil) {
							h.Failf("close of %s: %v", tc.name, err)
						}
						return nil
					}
				}

				h.Must(laptop.Use(action))
				for _, tc := range cases {
					h.requireFileContent(h.first, tc.name, []byte(tc.want))
					h.requireFileContent(h.first, tc.name+".conflict-1", tc.wantCopy)
				}
			})
		})
	}
}
