package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/integration/harness"
)

// All peers lose power at the same moment. Files whose fsync had returned are complete afterwards.
func TestFsyncSurvivesAPowerCut(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{Data: filepath.Join(loopDisk.Dir, "peers")})
	cuts := 2
	if harness.Soak() {
		cuts = 50
	}

	want := map[string][]byte{}
	for cut := range cuts {
		for k := range 20 {
			name := fmt.Sprintf("f-%d-%d", cut, k)
			data := seededBytes(uint64(cut*100+k), 1+k*7919%300_000)
			write := writeSynced
			if k%2 == 1 {
				write = writeThrough
			}
			if err := write(c.Peer(k%3+1).Path(name), data); err != nil {
				t.Fatalf("cut %d: %v", cut, err)
			}
			want[name] = data
		}

		loopDisk.CutPower(t)
		c.KillAll()
		loopDisk.Replug(t)
		c.RestartAll()

		lost := 0
		for name, data := range want {
			if got, err := os.ReadFile(c.Peer(cut%3 + 1).Path(name)); err != nil || !bytes.Equal(got, data) {
				lost++
				if lost <= 5 {
					t.Errorf("after cut %d %s: %d of %d bytes, %v", cut, name, len(got), len(data), err)
				}
			}
		}
		if lost > 0 {
			t.Fatalf("%d of %d synced files lost", lost, len(want))
		}
	}
}

// All peers lose power just after some files were closed. Each is whole as soon as the peers serve.
func TestClosedFilesSurviveAPowerCut(t *testing.T) {
	harness.Parallel(t)
	c, loopDisk := startPeersOnOneDisk(t, "")
	if closeAndCut(t, c, loopDisk, 0) {
		t.Error("a file is shorter")
	}
}

// Files that 0.5.0 has just closed may be shorter when this version starts after the cut, and an event says so.
func TestPowerCutShortensOlderReleaseFilesWithEvent(t *testing.T) {
	harness.Parallel(t)
	for attempt := range 10 { // by chance the peers may have synced just before a cut
		c, loopDisk := startPeersOnOneDisk(t, harness.ReleaseOf("0.5.0").Programs(t))
		if !closeAndCut(t, c, loopDisk, attempt) {
			c.KillAll()
			continue
		}
		var events [2]json.RawMessage
		for i, p := range c.Peers() {
			p.CtlJSON(&events[i], "events")
		}
		if allEvents := slices.Concat(events[:]...); !bytes.Contains(allEvents, []byte("files shortened")) {
			t.Errorf("no event tells of the loss: %s", allEvents)
		}
		return
	}
	t.Fatal("no power cut has taken a file")
}

func startPeersOnOneDisk(t *testing.T, programs string) (*harness.Cluster, *harness.LoopDisk) {
	harness.NeedFUSE(t)
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	return harness.Start(t, 2, harness.Options{
		Data:        filepath.Join(loopDisk.Dir, "peers"),
		ProgramsDir: programs,
	}), loopDisk
}

// closeAndCut closes files, cuts the power, and starts this version. It reports whether a file is shorter then.
func closeAndCut(t *testing.T, c *harness.Cluster, loopDisk *harness.LoopDisk, cut int) (shortened bool) {
	image := seededBytes(uint64(cut), 1<<20)
	if err := writeSynced(c.Peer(1).Path("image"), image); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(c.Peer(1).Path("image"), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.Write(image[:copy(image, seededBytes(99, 64<<10))])
		err = errors.Join(err, f.Close())
	}

	written := map[string][]byte{}
	for k := range 6 {
		name := fmt.Sprint("f-", cut, "-", k)
		written[name] = seededBytes(uint64(k), 1+k*7919)
		err = errors.Join(err, writeFile(c.Peer(k%2+1).Path(name), written[name]))
	}
	if err != nil {
		t.Fatal(err)
	}

	loopDisk.CutPower(t)
	c.KillAll()
	loopDisk.Replug(t)
	for _, p := range c.Peers() {
		p.ProgramsDir = ""
	}
	c.RestartAll()

	if got, err := os.ReadFile(c.Peer(2).Path("image")); err != nil || !bytes.Equal(got, image) {
		t.Fatalf("the overwritten file has %d bytes, or others: %v", len(got), err)
	}
	for name, data := range written {
		got, err := os.ReadFile(c.Peer(2).Path(name))
		if err != nil || !bytes.HasPrefix(data, got) {
			t.Fatalf("%s: %d of %d bytes, or others: %v", name, len(got), len(data), err)
		}
		shortened = shortened || len(got) < len(data)
	}
	c.WaitHealthy()
	return shortened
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
