package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// A laptop on a slow link writes a folder, stops, and gets its disk back as after a boot. The second time its network
// fails first, and the third time a program still has unflushed bytes.
func TestLaptopKeepsFilesThroughShutdown(t *testing.T) {
	harness.Parallel(t)
	disk := harness.NewLoopDisk(t, "ext4", 2<<30)
	dirs := []string{t.TempDir(), disk.Dir}
	c := harness.Start(t, 1, harness.Options{
		Net:    true,
		DataOf: func(n int) string { return filepath.Join(dirs[n-1], "data") },
	})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")
	c.WaitHealthy()
	laptop.Host().LimitBandwidth(10)

	for _, isolated := range []bool{false, true} {
		files := testenv.ByTier(10, 10, 200)
		dir := fmt.Sprint("cut ", isolated)
		must(t, os.Mkdir(laptop.Path(dir), 0o755))
		for i := range files {
			must(t, os.WriteFile(laptop.Path(dir, fmt.Sprint(i)), seededBytes(uint64(i), 200_000), 0o644))
		}
		if isolated {
			c.Isolate(2)
		}

		out, code := laptop.Dfsd("stop")
		t.Log(out)
		if code != 0 {
			t.Fatalf("stop ends with %d", code)
		}
		if code, _ := laptop.AwaitExit(); code != 0 {
			t.Fatalf("up ends with %d", code)
		}
		if strings.Contains(out, "not sent yet") { // on a busy machine, the cut may come after the last flush
			if out, _ := laptop.Dfsd("leave"); !strings.Contains(out, "only on this machine") {
				t.Fatalf("leave: %s", out)
			}
		}

		disk.Replug(t)
		c.Heal()
		laptop.Restart()
		c.WaitHealthy()
		for i := range files {
			mustRead(t, server.Path(dir, fmt.Sprint(i)), seededBytes(uint64(i), 200_000))
		}
	}

	program := startPython(t, laptop.Mount)
	program.Must(t, `f = os.open("open", os.O_CREAT | os.O_WRONLY); os.write(f, os.urandom(20 << 20))`)
	c.Isolate(2)
	if out, code := laptop.Dfsd("stop"); code == 0 || !strings.Contains(out, "these writes are lost") {
		t.Errorf("stop ends with %d: %s", code, out)
	}
	if code, _ := laptop.AwaitExit(); code == 0 {
		t.Error("up ends with 0")
	}
}
