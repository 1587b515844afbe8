package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/integration/harness"
)

// watchedCopy gives each of its two copies a new drive. Only the second one has the setting, and a watcher.
func watchedCopy(t *trial) {
	var without float64
	t.withCleanups(func() {
		server, desktop := &machine{mbit: *mbit}, &machine{mbit: *mbit}
		t.start(server, desktop)
		without, _ = t.timeTreeCopy(desktop)
	})

	server, desktop := &machine{mbit: *mbit, flags: []string{"--inotify", "watched"}}, &machine{mbit: *mbit}
	t.start(server, desktop)
	closed := t.inotifywait(server)
	delay := func(name string) float64 {
		t.check(os.WriteFile(filepath.Join(desktop.mount, name), []byte(name), 0o644))
		began := time.Now()
		for path := range closed {
			if path == filepath.Join(server.mount, name) {
				return time.Since(began).Seconds()
			}
		}
		t.Fatal("inotifywait has ended")
		return 0
	}

	var delays []float64
	for i := range 9 {
		delays = append(delays, 1000*delay(fmt.Sprint("note-", i)))
		time.Sleep(300 * time.Millisecond)
	}

	with, source := t.timeTreeCopy(desktop)
	t.headline("to the speed without a watch", without/with)
	t.report("seconds without a watch", without)
	t.report("seconds with it", with)
	t.report("seconds for the next event after the copy", delay("last"))
	t.report("changes repeated until then", float64(server.peer.InotifyChanges()))
	t.report("gaps", float64(server.peer.Status().Self.Inotify.Gaps))
	t.headline("ms from a single close to its event", median(delays))
	t.report("ms, longest", slices.Max(delays))
	t.output(server, "diff", "-rq", source, filepath.Join(server.mount, "tree"))
}

// timeTreeCopy copies Go's source tree from a local directory to the drive.
func (t *trial) timeTreeCopy(m *machine) (seconds float64, source string) {
	source = t.TempDir()
	t.copyGoSources(m, source)
	began := time.Now()
	t.output(m, "cp", "-a", source, filepath.Join(m.mount, "tree"))
	return time.Since(began).Seconds(), source
}

// inotifywait watches a whole mount, and returns the paths that get CLOSE_WRITE.
func (t *trial) inotifywait(m *machine) <-chan string {
	cmd := exec.Command(harness.NeedProgram(t, "inotifywait", "inotify-tools"), "-mr", "--format", "%e %w%f", m.mount)
	out, err := cmd.StdoutPipe()
	t.check(err)
	cmd.Stderr = cmd.Stdout
	t.check(cmd.Start())
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })

	lines, closed := bufio.NewScanner(out), make(chan string, 1<<17) // has room for a whole copy
	for lines.Scan() && lines.Text() != "Watches established." {
	}
	go func() {
		defer close(closed)
		for lines.Scan() {
			if path, ok := strings.CutPrefix(lines.Text(), "CLOSE_WRITE,CLOSE "); ok {
				closed <- path
			}
		}
	}()
	return closed
}
