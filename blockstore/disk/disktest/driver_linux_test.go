package disktest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"dfs/blockstore/disk"
	"dfs/net/testenv"
)

func sectorsOf(letters string) (b []byte) {
	for _, letter := range []byte(letters) {
		b = append(b, bytes.Repeat([]byte{letter}, Sector)...)
	}
	return b
}

// describeFiles returns the name of each file, and a letter for each of its sectors.
func describeFiles(dir string) (text string) {
	names, _ := disk.Dir(dir).Names()
	for _, name := range names {
		text += name + "="
		b, _ := os.ReadFile(filepath.Join(dir, name))
		for sector := range slices.Chunk(b, Sector) {
			text += string(max(sector[0], '0'))
		}
	}
	return text
}

func TestDriverProducesEveryOutcomeOfACut(t *testing.T) {
	failSync := func(m Machine, f disk.File) {
		defer m.AddHook(func(disk.Syscall) error { return syscall.EIO })()
		f.Sync()
	}

	for want, change := range map[string]func(m Machine, f disk.File){
		"[f=ab f=ab0 f=abd f=ac f=ac0 f=acd]": func(_ Machine, f disk.File) {
			f.WriteAll(Sector, sectorsOf("cd"))
		},
		"[f=cb]": func(_ Machine, f disk.File) {
			f.WriteAll(0, sectorsOf("c"))
			f.Sync()
		},
		"[f=a f=ab]": func(_ Machine, f disk.File) {
			f.Truncate(Sector)
		},
		"[f=ab]": func(m Machine, f disk.File) {
			f.WriteAll(0, sectorsOf("c"))
			failSync(m, f)
			f.Sync()
		},
		"[f=ab g=ab]": func(m Machine, _ disk.File) {
			disk.Rename(m.root+"/f", m.root+"/g")
		},
		"[ f= f=ab]": func(m Machine, _ disk.File) {
			disk.Remove(m.root + "/f")
			disk.Dir(m.root).Open("f", true)
		},
		"[f=ab f=ab0 f=abc]": func(m Machine, f disk.File) {
			m.Fill(m.root, Sector)
			f.WriteAll(2*Sector, sectorsOf("c"))
			f.WriteAll(3*Sector, sectorsOf("d"))
		},
	} {
		m := Attach(t, t.TempDir())
		crashDir := t.TempDir()
		err := os.WriteFile(m.root+"/f", sectorsOf("ab"), 0o600)
		f, openErr := disk.Dir(m.root).Open("f", false)
		if err = errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}

		change(m, f)
		seen := map[string]bool{}
		odds := SurvivalOdds{0.5, testenv.PCG(t, 1, 1)}
		for range 150 {
			err = errors.Join(err, m.CopyCrashState(crashDir, odds))
			seen[describeFiles(crashDir)] = true
		}
		if got := fmt.Sprint(slices.Sorted(maps.Keys(seen))); got != want || errors.Join(err, f.Close()) != nil {
			t.Errorf("power cuts leave %s, want %s: %v", got, want, err)
		}
	}
}
