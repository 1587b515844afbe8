package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
)

// A peer is silent for so long that the others end its session and release its locks and delegations. When it wakes, it
// continues by itself with the same process and the same mount. Its programs notice only a pause.
func TestPeerContinuesAfterItsSessionEnded(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Env: []string{"DFS_SESSION_EXPIRY=3s"}})
	p := c.Peer(2)
	if c.Leader(t, p) == p {
		p = c.Peer(3)
	}
	other := c.Peer(1)
	daemonPID := p.Daemon()

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	must(os.MkdirAll(p.Path("home/work"), 0o755))
	workDir, err := os.Open(p.Path("home")) // stands for a program's working directory
	must(err)
	defer workDir.Close()
	wantMode := func(peer *harness.Peer, name string, want os.FileMode) {
		t.Helper()
		if info, err := os.Stat(peer.Path(name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v instead of %v", peer.Path(name), info, err, want)
		}
	}

	draft, err := os.Create(p.Path("draft")) // written and not closed, so this mount has a delegation for it
	must(err)
	defer draft.Close()
	_, err = draft.WriteString("before")
	must(err)
	must(draft.Sync())
	_, err = draft.WriteString(" and what was not flushed")
	must(err)

	removedFile, err := os.Create(p.Path("doomed"))
	must(err)
	defer removedFile.Close()
	_, err = removedFile.WriteString("doomed")
	must(err)
	must(removedFile.Sync())
	must(os.WriteFile(p.Path("shared"), []byte("old"), 0o644))

	// Programs work in the peer's mount when it falls silent and when it wakes.
	var wg sync.WaitGroup
	stop := make(chan struct{})
	filesWritten := make([]int, 4)
	for k := range filesWritten {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				name := p.Path("home", "work", fmt.Sprintf("%d-%d", k, i))
				if err := os.WriteFile(name, seededBytes(uint64(i), 1+i*911%40_000), 0o644); err != nil {
					t.Errorf("a program in the mount that slept: %v", err)
					return
				}
				filesWritten[k] = i + 1
			}
		})
	}

	sleep(300 * time.Millisecond)
	p.Freeze()
	sleep(4 * time.Second)
	must(os.WriteFile(other.Path("shared"), []byte("newer"), 0o644))
	must(os.Remove(other.Path("doomed")))
	if got, err := os.ReadFile(other.Path("draft")); err != nil ||
		!bytes.HasPrefix([]byte("before and what was not flushed"), got) || len(got) < 6 {
		t.Errorf("the draft reads %q, %v while its writer sleeps", got, err)
	}
	sleep(time.Second) // time in which the others delete files that nobody has open

	p.Thaw()
	if got, err := os.ReadFile(p.Path("shared")); err != nil || string(got) != "newer" {
		t.Errorf("after waking it reads %q, %v", got, err)
	}
	if _, err := os.Stat(p.Path("doomed")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a removed file: %v", err)
	}
	sleep(time.Second)
	close(stop)
	wg.Wait()

	must(draft.Chmod(0o640)) // the delegation has ended, so others see this at once
	wantMode(other, "draft", 0o640)
	_, err = draft.WriteString(", and after")
	must(err)
	must(draft.Close())
	if got, err := os.ReadFile(other.Path("draft")); err != nil ||
		string(got) != "before and what was not flushed, and after" {
		t.Errorf("the draft reads %q, %v", got, err)
	}

	if fd, err := syscall.Openat(int(workDir.Fd()), "work", syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0); err != nil {
		t.Errorf("the working directory is lost: %v", err)
	} else {
		syscall.Close(fd)
	}

	total := 0
	for k := range filesWritten {
		for i := range filesWritten[k] {
			total++
			name := fmt.Sprintf("%d-%d", k, i)
			if got, err := os.ReadFile(other.Path("home", "work", name)); err != nil ||
				!bytes.Equal(got, seededBytes(uint64(i), 1+i*911%40_000)) {
				t.Errorf("%s reads %d bytes, %v", name, len(got), err)
			}
		}
	}
	t.Logf("%d files were written around the pause", total)

	p.WaitReady()
	c.WaitHealthy()
	if p.Daemon() != daemonPID {
		t.Error("the daemon was started anew")
	}
	if log, err := os.ReadFile(p.Log); err != nil || !bytes.Contains(log, []byte("a new one begins")) {
		t.Errorf("its session was not ended, so this showed nothing: %v", err)
	}
}
