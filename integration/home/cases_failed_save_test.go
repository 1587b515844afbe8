//go:build linux

package home

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
)

func expectBytes(m *Machine, path string, want []byte) {
	m.home.Must(m.Use(func(d Mount) error {
		if got, err := d.ReadFile(path); !bytes.Equal(got, want) {
			return fmt.Errorf("%s has %d bytes %.8q, want %.8q (%v)", path, len(got), got, want, err)
		}
		return nil
	}))
}

func TestFailedSavesKeepOldContentsRestorable(t *testing.T) {
	const docs = 3
	Run(t, func(h *Home) {
		server := h.Add(Hardware{Capacity: 60 * miB, Link: serverHardware.Link}, nil)
		laptop := h.Add(Hardware{Link: serverHardware.Link}, server)
		contentOf := func(i int) []byte { return bytes.Repeat([]byte{byte('a' + i)}, 100*kiB) }
		h.Must(laptop.Use(func(d Mount) error { return d.SaveFile("/note", contentOf(docs)) }))
		for i := range docs {
			h.Must(laptop.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/doc", i), contentOf(i)) }))
		}

		writeUntilFull(laptop)
		h.Must(laptop.Use(func(d Mount) error { return d.Unlink("/note") })) // too small for a compaction

		for i := range docs {
			start := time.Now()
			err := laptop.Use(func(d Mount) error {
				write := func(f File) error { return f.WriteAt(make([]byte, 2*miB), 0) }
				return d.overwrite(fmt.Sprint("/doc", i), write)
			})
			if took := time.Since(start); !errors.Is(err, fault.NoSpace) || took > 10*time.Second {
				h.Failf("a hopeless save gave %v after %v", err, took)
			}
		}

		time.Sleep(2 * time.Minute)
		events := mustCtl(laptop, func(ctx context.Context, n *node.Node) (admin.Events, error) {
			return n.Events(ctx, 0)
		})
		if !slices.ContainsFunc(events.Events, func(e admin.Event) bool { return e.Kind == "save failed" }) {
			h.Failf("no event tells of the saves")
		}

		emptied := mustCtl(server, func(ctx context.Context, n *node.Node) (admin.Emptied, error) {
			return n.EmptyTrash(ctx, admin.TrashAsk{Path: "/", Yes: true})
		})
		if emptied.Entries != 1 || emptied.Held.Count != docs {
			h.Failf("emptying gave %+v", emptied)
		}

		h.Must(laptop.Use(func(d Mount) error { return d.Unlink("/film") }))
		writeUntilFull(laptop)

		s, err := server.Status()
		if err != nil || len(s.FailedSaves.Files) != docs {
			h.Failf("the status has %+v (%v)", s.FailedSaves, err)
		}

		for _, f := range s.FailedSaves.Files {
			result := mustCtl(laptop, func(ctx context.Context, n *node.Node) (admin.VersionsRestored, error) {
				return n.RestoreVersions(ctx, admin.VersionAsk{Path: f.Path, ID: f.ID})
			})
			if len(result.Files) != 1 || result.Files[0].Aside != "" {
				h.Failf("the restore over an empty file gave %+v", result)
			}
		}

		for i := range docs {
			expectBytes(server, fmt.Sprint("/doc", i), contentOf(i))
		}
		if s, err := server.Status(); err != nil || s.FailedSaves.Count > 0 {
			h.Failf("after the restores, the status has %+v (%v)", s.FailedSaves, err)
		}
	})
}
