package node

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
)

// writePlain makes a file that is not encrypted, as clusters without a data key have them.
func (peer *testPeer) writePlain(name string, data []byte) {
	peer.t.Helper()
	n := uint32(len(data) / blockstore.Size)
	stored := blockstore.Extent{
		ID:   blockstore.ID{byte(len(name)), 1},
		Data: data,
		Sums: blockstore.SumsOf(data, n, false),
	}
	must(peer.t, peer.upkeep.Blocks.Put(peer.t.Context(), stored))

	created, err := peer.store.Apply(peer.t.Context(),
		meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644})
	must(peer.t, err)

	fileExtent := extent.Extent{Span: blockstore.Span{Extent: stored.ID, Count: n}, Location: placement.ExtentLocation{
		Data:  1,
		Peers: []cluster.PeerID{peer.id.ID()},
	}}
	op := meta.Commit{Ino: created.Inode.Ino, End: int64(len(data)), Extents: []extent.Extent{fileExtent}}
	_, err = peer.store.Apply(peer.t.Context(), op)
	must(peer.t, err)
}

// A file from before the encryption is encrypted in the background, and its plain bytes disappear from the disk, also
// if the peer is restarted meanwhile.
func TestOlderFilesAreEncrypted(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		data := filepath.Join(t.TempDir(), "a")
		a := startPeer(t, data)
		secret := bytes.Repeat([]byte("plain contents! "), 64*blockstore.Size/16)
		a.writePlain("old", secret)
		a.writeFile("new", testBlocks(300)) // most of the segment stays alive
		a.waitUntil("it is on disk", a.isDurable)

		isPlainOnDisk := func() (found bool) {
			files, err := filepath.Glob(filepath.Join(data, "blocks", "*"))
			must(t, err)
			for _, f := range files {
				text, err := os.ReadFile(f)
				found = found || (err == nil && bytes.Contains(text, secret[:blockstore.Size]))
			}
			return found
		}
		if !isPlainOnDisk() {
			t.Fatal("the old file is not plain: this test shows nothing")
		}

		encryption, err := a.Encrypt(t.Context(), false)
		if err != nil || !encryption.Running || encryption.DataKey != 1 {
			t.Fatalf("%+v, %v", encryption, err)
		}

		a.stop()
		a = startPeer(t, data)
		a.waitUntil("the run has ended", func() bool { return !a.EncryptionAdminService.Progress().Running })
		if progress := a.EncryptionAdminService.Progress(); progress.DoneBytes != int64(len(secret)) ||
			progress.LeftBytes != 0 || progress.Ended == nil {
			t.Errorf("%+v", progress)
		}
		a.waitUntil("its plain bytes are gone", func() bool { return !isPlainOnDisk() })
		a.waitUntil("the peer knows that", func() bool {
			_, err := os.Stat(filepath.Join(data, upkeep.PurgedFile))
			return err == nil && !a.secrecy().Has(cluster.PlainLeft)
		})
		if !a.storesFile("/old", secret) || !a.storesFile("/new", testBlocks(300)) {
			t.Error("the files have other bytes")
		}

		if encryption, err = a.Encrypt(t.Context(), true); err != nil || encryption.Running || encryption.DataKey != 2 {
			t.Errorf("another key: %+v, %v", encryption, err)
		}

		start := time.Now()
		a.rewrites.ReportPlainData(t.Context())
		if encryption := a.EncryptionAdminService.Progress(); encryption.Began.Before(start.Add(-time.Second)) {
			t.Errorf("later plain data begins no run: %+v", encryption)
		}
	})
}
