//go:build linux

package home

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/net/testenv"
)

// smallCopies is enough creates in a row for a mount to acquire their directory.
const smallCopies = 12

// makeOldDir creates /old on the first server, and ends its delegation.
func (h *homeFixture) makeOldDir(other *Machine) {
	h.Must(h.first.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/old"), d.SaveFile("/old/first", []byte("1"))) }))
	h.requireFileContent(other, "/old/first", []byte("1"))
}

// copySmallFiles creates files as cp does, without an fsync.
func (h *homeFixture) copySmallFiles(m *Machine, dir string) (paths []string) {
	for i := range smallCopies {
		path := fmt.Sprint(dir, "/", i)
		h.saved[path] = h.rng.bytes(3 * kiB)
		h.Must(m.Use(func(d Mount) error {
			return d.Create(path, func(f File) error { return f.WriteAt(h.saved[path], 0) })
		}))
		paths = append(paths, path)
	}
	return paths
}

// countLogged counts the files whose extent has the ID of a logged one. So has one in 256 of the other extents.
func (h *homeFixture) countLogged(paths []string) (logged int) {
	for _, path := range paths {
		h.requireFileContent(h.first, path, h.saved[path])
		id, err := hex.DecodeString(extentsOf(h.first, path)[0].ID)
		h.Must(err)
		if pool.MayBeLogged(blockstore.ID(id)) {
			logged++
		}
	}
	return logged
}

func TestSmallCloseCarriesItsDataOnlyAmongServers(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runWithServers(t, 3, func(h *homeFixture) {
		writer := h.members[1]
		h.makeOldDir(writer)
		if n := h.countLogged(h.copySmallFiles(writer, "/old")); n != smallCopies {
			h.Failf("an existing directory: %d of %d closes carry their data, want all", n, smallCopies)
		}

		h.Must(writer.Use(func(d Mount) error { return d.Mkdir("/new") }))
		if n := h.countLogged(h.copySmallFiles(writer, "/new")); n > smallCopies/2 {
			h.Failf("a new directory: %d closes carry their data, want none", n)
		}

		h.join(Hardware{Link: serverHardware.Link})
		h.awaitHealth()
		if n := h.countLogged(h.copySmallFiles(writer, "")); n > smallCopies/2 {
			h.Failf("with a laptop: %d closes carry their data, want none", n)
		}

		h.save(writer, "/synced", 3*kiB)
		if h.countLogged([]string{"/synced"}) != 1 {
			h.Failf("with a laptop, an fsync does not carry its data")
		}
	})
}

// A server loses its link before it closes a small file in an acquired directory, and another one writes that file. No
// block store has the data of the queued commit, which the log refuses later.
func TestRefusedLoggedCloseBecomesConflictCopy(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, endDaemon := range map[string]func(*Machine){
		"running": nil,
		"killed":  (*Machine).Crash,
		"stopped": (*Machine).Stop,
	} {
		t.Run(name, func(t *testing.T) {
			runWithServers(t, 3, func(h *homeFixture) {
				writer := h.members[1]
				h.makeOldDir(writer)
				h.copySmallFiles(writer, "/old")

				draft := h.rng.bytes(3 * kiB)
				if writer.Use(func(d Mount) error {
					return d.Create("/old/letter", func(f File) error {
						writer.SetSide(1)
						return f.WriteAt(draft, 0)
					})
				}) == nil {
					h.Failf("the close has succeeded without a link")
				}
				if endDaemon != nil {
					endDaemon(writer)
				}

				h.Must(h.first.Use(func(d Mount) error {
					return d.Edit("/old/letter", func(f File) error { return f.WriteAt([]byte("newer"), 0) })
				}))
				writer.SetSide(0)
				if endDaemon != nil {
					writer.Start()
				}
				h.awaitHealth()
				time.Sleep(20 * time.Second)

				h.requireFileContent(h.first, "/old/letter", []byte("newer"))
				h.requireFileContent(h.first, "/old/letter.conflict-1", draft)
			})
		})
	}
}
