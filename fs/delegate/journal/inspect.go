package journal

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
)

// Inspect returns the journals in dir, and changes nothing. Unlike Open it also returns the records from another boot,
// because a copy of dir, or another mount of its disk, looks like that too. Leftover.Gaps then says that later records
// may be missing. damaged says that there are bytes which cannot be read; no record after them is returned.
func Inspect(dir string, cipher *crypt.LocalCipher) (leftovers []Leftover, damaged bool, err error) {
	j := &Journal{dir: dir, opts: Options{Cipher: cipher}, boot: disk.MountIDOf(dir)}
	names, err := disk.ReadOnlyDir(dir).Names()
	if err != nil {
		return nil, false, err
	}

	slices.Sort(names)
	for _, name := range names {
		if !strings.HasPrefix(name, "journal.") {
			continue
		}

		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			return nil, false, err
		}
		b, err := disk.ReadOnlyDir(dir).ReadFile(name, info.Size())
		if err != nil {
			return nil, false, err
		}

		session, boot, rs, ok := parseFile(b)
		read := fileHeaderLen
		for _, r := range rs {
			read += recordHeaderLen + len(r.Body)
		}
		damaged = read < len(b)

		if err := j.decrypt(session, rs); err != nil {
			return nil, false, err
		}

		if ok {
			if len(leftovers) == 0 || leftovers[len(leftovers)-1].Session != session {
				leftovers = append(leftovers, Leftover{Session: session})
			}
			l := &leftovers[len(leftovers)-1]
			l.Records = append(l.Records, rs...)
			l.Ended = info.ModTime()
			l.Gaps = l.Gaps || damaged ||
				(boot != sealedBoot && (j.boot == disk.UnknownMount || boot != bootSum(j.boot)))
		}

		if damaged {
			for i := range leftovers {
				leftovers[i].Gaps = true
			}
			break
		}
	}

	return leftovers, damaged, nil
}

// AwaitsRescue reports whether dir has records that wait for a rescue. Remains leaves them out, because the mount has
// served since, and a replay could undo newer changes.
func AwaitsRescue(dir string) bool {
	sessions, _ := (&Journal{dir: dir}).Unsealed() // Remains reports an unreadable directory
	return len(sessions) > 0
}
