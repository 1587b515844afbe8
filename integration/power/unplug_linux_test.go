package power

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Linux stops ext4 in the same way when its disk is unplugged.
func TestSyncNeverSucceedsForDataLostInPowerCut(t *testing.T) {
	testenv.NeedAll(t, "cuts the power of a disk image")
	t.Parallel()
	d := harness.NewLoopDisk(t, "ext4", 256<<20)
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 2))
	const pieceBytes, piecesMax = 64 << 10, 1000
	for round := range 2 * cutCount() {
		data := bytes.Repeat([]byte{byte(1 + round%255)}, pieceBytes)
		f, err := disk.Dir(d.Dir).Open("f", true)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.WriteAll(0, data), f.Sync(), disk.Dir(d.Dir).Sync()); err != nil {
			t.Fatal(err)
		}

		done := make(chan int, 1)
		go func() {
			n := 1
			for n < piecesMax && f.WriteAll(int64(n)*pieceBytes, data) == nil && f.Sync() == nil {
				n++
			}
			f.Close()
			done <- n
		}()
		time.Sleep(time.Duration(rng.IntN(5000)) * time.Microsecond)
		d.CutPower(t)
		synced := <-done
		d.Replug(t)

		path := filepath.Join(d.Dir, "f")
		got, err := os.ReadFile(path)
		if err = errors.Join(err, os.Remove(path)); err != nil || !bytes.HasPrefix(got, bytes.Repeat(data, synced)) {
			t.Errorf("round %d: %d pieces were synced, and %d are left: %v", round, synced, bytes.Count(got, data), err)
		}
	}
}
