package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/integration/harness"
)

const clipBytes = 2 * mib

// camera records numbered clips, and deletes the oldest ones for room.
type camera struct {
	clusterFixture
	dir          string
	oldest, next int
}

func (c *camera) clipPath(n int) string { return filepath.Join(c.dir, fmt.Sprint(n)) }

func (c *camera) availableBytes() int64 {
	_, available := df(c.t, c.dir)
	return available
}

func (c *camera) recordClip() {
	c.t.Helper()
	c.must(os.WriteFile(c.clipPath(c.next), seededBytes(uint64(c.next), clipBytes), 0o644))
	c.next++
}

// recycle deletes until df shows room for three clips, and records them. On ext4, each deletion adds a clip's size.
func (c *camera) recycle(pause time.Duration) {
	c.t.Helper()
	readings := []int64{c.availableBytes()}
	deletionsOnExt4 := max(0, 3-int(readings[0]/clipBytes))
	for readings[len(readings)-1] < 3*clipBytes {
		if len(readings) > deletionsOnExt4+1 {
			c.t.Fatalf("ext4 would need %d deletions, but df has shown %d", deletionsOnExt4, readings)
		}
		c.must(os.Remove(c.clipPath(c.oldest)))
		c.oldest++
		<-time.After(pause)
		readings = append(readings, c.availableBytes())
	}
	c.t.Logf("df has shown %d", readings)
	for range 3 {
		c.recordClip()
	}
}

func TestRecorderDeletesOnlyWhatItNeeds(t *testing.T) {
	for _, keep := range []string{"off", "7d"} {
		for i, machine := range []string{"server", "other"} {
			t.Run("trash="+keep+","+machine, func(t *testing.T) {
				harness.Parallel(t)
				fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "100M"}}), t}
				p := fx.Peer(i + 1)
				c := &camera{clusterFixture: fx, dir: p.Path("camera")}
				fx.must(os.Mkdir(c.dir, 0o755), os.Mkdir(p.Path("photos"), 0o755))
				fx.ctl(i+1, 0, "", "trash", "keep", c.dir, keep)
				for c.availableBytes() >= 2*clipBytes {
					c.recordClip()
				}

				fitted := c.next
				for round, pause := range []time.Duration{0, 0, time.Second, 0, time.Second, 0} {
					if round == 3 { // deleted bytes now pass through shadows
						fx.ctl(i+1, 0, "", "snapshot", "create", p.Path("photos"), "elsewhere")
					}
					c.recycle(pause)
					if kept := c.next - c.oldest; kept < fitted-1 {
						t.Fatalf("%d clips have fitted, but only %d are left", fitted, kept)
					}
				}

				c.dir = fx.Peer(2 - i).Path("camera")
				for n := c.oldest; n < c.next; n++ {
					fx.wantContent(c.clipPath(n), seededBytes(uint64(n), clipBytes))
				}
			})
		}
	}
}
