package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// removedBeforeListing is enough removals for the remover to have the delegations of a whole large folder.
const removedBeforeListing = 200

// measureLargeFolders makes folders with n files each through the mount of maker, and removes the files through that of
// dir. Both paths name the same directory. It also measures how long ls takes on the maker's mount during a removal.
func measureLargeFolders(dir, maker string, n int) {
	photo := func(top, folder string, i int) string { return filepath.Join(top, folder, fmt.Sprintf("IMG_%06d", i)) }
	for _, folder := range []string{"rm", "ls", "ls_l"} {
		exitOnError(os.MkdirAll(filepath.Join(maker, folder), 0o755))
		for i := range n {
			exitOnError(os.WriteFile(photo(maker, folder, i), []byte("a small photo"), 0o644))
		}
	}
	runProgram("ls", "-lR", dir) // ends the maker's delegations
	awaitQuiet()

	measureWork("large_rm", func() int {
		runProgram("rm", "-r", filepath.Join(dir, "rm"))
		return n
	})

	for _, listing := range []struct{ folder, flag string }{{"ls", "-1"}, {"ls_l", "-l"}} {
		for i := range min(n, removedBeforeListing) {
			exitOnError(syscall.Unlink(photo(dir, listing.folder, i)))
			time.Sleep(5 * time.Millisecond)
		}

		for _, suffix := range []string{"", "_again"} {
			start := time.Now()
			runProgram("ls", listing.flag, filepath.Join(maker, listing.folder))
			fmt.Printf("large_%s%s %d us\n", listing.folder, suffix, time.Since(start).Microseconds())
		}
		awaitQuiet()
	}
}
