//go:build linux

package home

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// saveOver is cp onto a file that exists.
func saveOver(m *Machine, path string, data []byte) {
	m.home.Must(m.Use(func(d Mount) error {
		return d.open(path, vfs.OpenMode{Write: true, Trunc: true}, func(f File) error { return f.WriteAt(data, 0) })
	}))
}

// expectInTrash restores the newest entry of a path to another one, and compares its bytes.
func expectInTrash(m *Machine, path, to string, want []byte) {
	m.home.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(path), To: admin.Path(to)})
		return err
	}))
	m.home.Must(m.Use(func(d Mount) error {
		if got, err := d.ReadFile(to); !bytes.Equal(got, want) {
			return fmt.Errorf("%s has %d bytes %.8q, want %.8q (%v)", to, len(got), got, want, err)
		}
		return nil
	}))
}

func TestQuickSavesInANewFolderAreKept(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		laptop := h.Add(Hardware{Link: serverHardware.Link}, a)
		for _, size := range []int{10, 5000, 100_000} {
			dir := fmt.Sprint("/", size)
			contents := func(save int) []byte { return bytes.Repeat([]byte{byte('0' + save)}, size) }
			h.Must(laptop.Use(func(d Mount) error { return d.Mkdir(dir) }))
			h.Must(laptop.Use(func(d Mount) error { return d.Create(dir+"/f", func(File) error { return nil }) }))
			for save := range 5 {
				saveOver(laptop, dir+"/f", contents(save))
			}

			laptop.Crash()
			laptop.Start()
			h.Await("it is back", laptop.Ready)
			for save := 3; save >= 0; save-- {
				expectInTrash(laptop, dir+"/f", fmt.Sprint(dir, "/old", save), contents(save))
			}
		}
	})
}

func TestTightLoopKeepsItsFirstAndLastSaves(t *testing.T) {
	const saves, firstKept = 150, 10
	Run(t, func(h *Home) {
		laptop := h.Add(Hardware{Link: serverHardware.Link}, h.Add(serverHardware, nil))
		h.Must(laptop.Use(func(d Mount) error { return d.Mkdir("/d") }))
		h.Must(laptop.Use(func(d Mount) error { return d.Create("/d/f", func(File) error { return nil }) }))

		for size := 1; size <= saves; size++ {
			saveOver(laptop, "/d/f", bytes.Repeat([]byte("x"), size))
			time.Sleep(10 * time.Millisecond)
		}

		time.Sleep(200 * time.Millisecond)
		saveOver(laptop, "/d/f", nil)
		list := mustCtl(laptop, func(ctx context.Context, n *node.Node) (admin.FileVersions, error) {
			return n.Versions(ctx, admin.VersionAsk{Path: "/d/f"})
		})

		var sizes []int64
		for _, v := range slices.Backward(list.Versions) {
			sizes = append(sizes, v.Size)
		}

		n := len(sizes)
		if n < firstKept || n > saves/2 || sizes[firstKept-1] != firstKept ||
			sizes[n-2] < 2*firstKept || sizes[n-1] != saves {
			h.Failf("the saves %v are kept; want the first %d, a few later ones, and the last", sizes, firstKept)
		}
	})
}

func TestVersionsUseOnlyFreeSpace(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		m := h.Add(Hardware{Capacity: 30 * miB, Link: serverHardware.Link}, nil)
		photo := bytes.Repeat([]byte("p"), 2*miB)
		h.Must(m.Use(func(d Mount) error { return d.SaveFile("/photo", photo) }))
		h.Must(m.Use(func(d Mount) error { return d.SaveFile("/busy", nil) }))
		h.Must(m.Use(func(d Mount) error { return d.Unlink("/photo") }))

		for range 30 {
			saveOver(m, "/busy", make([]byte, 2*miB))
			time.Sleep(time.Second)
		}
		expectInTrash(m, "/photo", "/back", photo)

		writeUntilFull(m)
		saveOver(m, "/film", nil)
		time.Sleep(time.Minute) // the store compacts
		saveOver(m, "/film", make([]byte, 10*miB))
	})
}
