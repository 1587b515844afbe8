package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// removedSlowly is enough removals for the remover to get the delegations of a whole large folder.
const removedSlowly = 200

// recallMemory is how long a mount acquires no delegations near a folder that another one has recalled.
const recallMemory = 10 * time.Second

// measureLargeFolders makes folders with n files each through the mount of maker, and removes the files through that of
// dir. Both paths name the same directory. It also measures how long ls then takes on the maker's mount.
func measureLargeFolders(dir, maker string, n int) {
	for _, folder := range []string{"rm", "busy", "slow"} {
		exitOnError(os.MkdirAll(filepath.Join(maker, folder), 0o755))
		for i := range n {
			exitOnError(os.WriteFile(photoPath(maker, folder, i), []byte("a small photo"), 0o644))
		}
	}
	runProgram("ls", "-lR", dir) // ends the maker's delegations
	awaitQuiet()

	measureWork("large_rm", func() int {
		runProgram("rm", "-r", filepath.Join(dir, "rm"))
		return n
	})

	// The listing begins when half of the files are gone, and the removals go on meanwhile.
	listed := make(chan struct{})
	for i := 0; i < n && !isClosed(listed); i++ {
		exitOnError(syscall.Unlink(photoPath(dir, "busy", i)))
		if i == n/2 {
			go func() {
				measureListing("large_ls", filepath.Join(maker, "busy"))
				close(listed)
			}()
		}
	}
	<-listed
	time.Sleep(recallMemory)
	awaitQuiet()

	// This is the worst case for ls -l: nearly all files still exist, and are delegated.
	for i := range min(n, removedSlowly) {
		exitOnError(syscall.Unlink(photoPath(dir, "slow", i)))
		time.Sleep(5 * time.Millisecond)
	}
	measureListing("large_ls_l", "-l", filepath.Join(maker, "slow"))
	awaitQuiet()
	measureListing("large_ls_l_undelegated", "-l", filepath.Join(maker, "slow"))
}

func photoPath(top, folder string, i int) string {
	return filepath.Join(top, folder, fmt.Sprintf("IMG_%06d", i))
}

func measureListing(name string, args ...string) {
	start := time.Now()
	runProgram(append([]string{"ls"}, args...)...)
	fmt.Printf("%s %d us\n", name, time.Since(start).Microseconds())
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
