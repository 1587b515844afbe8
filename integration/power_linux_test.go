package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// All peers lose power at the same moment. Files whose fsync had returned are complete afterwards.
func TestFsyncSurvivesAPowerCut(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	d := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{Data: filepath.Join(d.Dir, "peers")})
	cuts := 2
	if harness.Soak() {
		cuts = 50
	}
	want := map[string][]byte{}
	for cut := range cuts {
		for k := range 20 {
			name := fmt.Sprintf("f-%d-%d", cut, k)
			data := content(uint64(cut*100+k), 1+k*7919%300_000)
			write := writeSynced
			if k%2 == 1 {
				write = writeThrough
			}
			if err := write(c.Peer(k%3+1).Path(name), data); err != nil {
				t.Fatalf("cut %d: %v", cut, err)
			}
			want[name] = data
		}
		d.Cut(t)
		c.KillAll()
		d.Replug(t)
		c.RestartAll()
		lost := 0
		for name, data := range want {
			if got, err := os.ReadFile(c.Peer(cut%3 + 1).Path(name)); err != nil || !bytes.Equal(got, data) {
				if lost++; lost <= 5 {
					t.Errorf("after cut %d %s: %d of %d bytes, %v", cut, name, len(got), len(data), err)
				}
			}
		}
		if lost > 0 {
			t.Fatalf("%d of %d synced files lost", lost, len(want))
		}
	}
}

// All peers lose power while some closed files are not synced. Each of these files is complete afterwards, or missing,
// or its reads return EIO, but it never contains other bytes. The status counts the lost replicas, `dfsctl fsck` names
// the files, and rewriting the files repairs them.
func TestFilesLostInAPowerCutAreNamed(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	d := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{Data: filepath.Join(d.Dir, "peers")})
	written := map[string][]byte{}
	var lost []string
	for cut := 0; len(lost) == 0; cut++ { // by chance the peers may have synced everything just before a cut
		if cut == 5 {
			t.Fatal("no power cut has taken a file")
		}
		for k := range 30 {
			name, data := fmt.Sprint("f-", cut, "-", k), content(uint64(k), 1+k*7919%100_000)
			if err := put(c.Peer(k%3+1).Path(name), data); err != nil {
				t.Fatal(err)
			}
			written[name] = data
		}
		d.Cut(t)
		c.KillAll()
		d.Replug(t)
		for _, p := range c.Peers() {
			p.Up()
		}
		for _, p := range c.Peers() {
			p.WaitReady()
		}
		counted := false // the peers must find out before any program reads
		for end := time.Now().Add(45 * time.Second); !counted && time.Now().Before(end); {
			<-time.After(100 * time.Millisecond)
			st := c.Peer(1).Status()
			counted = st.Repair.DamagedReplicas > 0 && st.Cluster.Health != "healthy"
		}
		for name, data := range written {
			got, err := os.ReadFile(c.Peer(2).Path(name))
			switch {
			case errors.Is(err, unix.EIO):
				lost = append(lost, name)
			case errors.Is(err, fs.ErrNotExist), err == nil && bytes.Equal(got, data):
			default:
				t.Errorf("%s: %d of %d bytes, or others, %v", name, len(got), len(data), err)
			}
		}
		if counted != (len(lost) > 0) {
			t.Fatalf("%v cannot be read; the status has counted a loss: %v", lost, counted)
		}
	}
	var doc admin.Fsck
	c.Peer(3).CtlJSON(&doc, "fsck", c.Peer(3).Mount)
	var named []string
	for _, f := range doc.Damaged {
		named = append(named, filepath.Base(f.Path))
	}
	slices.Sort(lost)
	slices.Sort(named)
	if !slices.Equal(lost, named) {
		t.Errorf("%v cannot be read, and fsck names %v", lost, named)
	}
	for _, name := range lost {
		if err := put(c.Peer(1).Path(name), written[name]); err != nil {
			t.Error(err)
		}
	}
	c.WaitHealthy()
	for _, name := range lost {
		if got, err := os.ReadFile(c.Peer(2).Path(name)); err != nil || !bytes.Equal(got, written[name]) {
			t.Errorf("%s was written anew and reads %d bytes, %v", name, len(got), err)
		}
	}
}

func writeSynced(path string, data []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	if _, err := f.Write(data); err != nil {
		f.Close()
		return err
	}
	if err := f.Sync(); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// writeThrough opens the file with O_SYNC, so that each write is synced.
func writeThrough(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}
