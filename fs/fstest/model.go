package fstest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

var stepsFlag = flag.Int("fstest.steps", testenv.ByTier(120, 400, 400), "steps of a random history")

var modelCases = []Case{
	{"random writes match a byte array", testModelFile},
	{"random names match a tree", testModelTree},
}

func newRand(t *testing.T) *rand.Rand {
	return rand.New(rand.NewPCG(testenv.Seed(t), 0))
}

// testModelFile compares a file with a byte array after random writes, truncations, flushes and reopenings.
func testModelFile(t *testing.T, fs Tree) {
	r := newRand(t)
	var model []byte
	f, err := fs.Open("f", CreateOrTruncate)
	must(t, "open", err)

	history := ""
	for range *stepsFlag {
		step := ""
		switch action := r.IntN(10); {
		case action < 5:
			off, n := randomOffset(r), 1+r.IntN(3000)
			if r.IntN(20) == 0 {
				n = 1 + r.IntN(300_000)
			}
			step = fmt.Sprintf("write %d at %d", n, off)
			data := SeededBytes(r.Uint64(), n)
			if grow := off + n - len(model); grow > 0 {
				model = append(model, make([]byte, grow)...)
			}
			copy(model[off:], data)
			_, err = f.WriteAt(data, int64(off))
		case action < 6:
			n := randomOffset(r)
			step = fmt.Sprintf("truncate %d", n)
			if n <= len(model) {
				model = slices.Clone(model[:n])
			} else {
				model = append(model, make([]byte, n-len(model))...)
			}
			err = f.Truncate(int64(n))
		case action < 7:
			step = "sync"
			err = f.Sync()
		case action < 8:
			step = "reopen"
			err = f.Close()
			if err == nil {
				f, err = fs.Open("f", ReadWrite)
			}
		default:
			off, n := randomOffset(r), 1+r.IntN(5000)
			step = fmt.Sprintf("read %d at %d", n, off)
			p := make([]byte, n)
			got, _ := f.ReadAt(p, int64(off))
			want := model[min(off, len(model)):min(off+n, len(model))]
			requireBytes(t, history+step, p[:got], want)
		}
		history += step + "; "
		must(t, history, err)
	}

	requireBytes(t, history+"at the end", readAll(t, f), model)
	must(t, "close", f.Close())
	requireBytes(t, history+"after closing", readFile(t, fs, "f"), model)
}

// randomOffset returns a random offset, often near the border of a block or page.
func randomOffset(r *rand.Rand) int {
	switch r.IntN(4) {
	case 0:
		return r.IntN(40) * 512
	case 1:
		return max(0, r.IntN(40)*512+r.IntN(3)-1)
	case 2:
		return r.IntN(8)*4096 + r.IntN(5)
	}
	return r.IntN(200_000)
}

// testModelTree compares a tree with a map after random changes of names.
func testModelTree(t *testing.T, fs Tree) {
	r := newRand(t)
	files := map[string]string{} // path to content
	dirs := []string{"a", "b", "a/c"}
	for _, d := range dirs {
		must(t, "mkdir", fs.Mkdir(d))
	}
	randomPath := func() string { return fmt.Sprintf("%s/%d", dirs[r.IntN(len(dirs))], r.IntN(6)) }

	for i := range *stepsFlag {
		path, target := randomPath(), randomPath()
		content, exists := files[path]
		what := ""
		wantSuccess := true
		var err error
		switch r.IntN(5) {
		case 0, 1:
			what = "write " + path
			files[path] = fmt.Sprint(i)
			writeFile(t, fs, path, []byte(files[path]))
		case 2:
			what = "remove " + path
			wantSuccess = exists
			err = fs.Remove(path)
			delete(files, path)
		case 3:
			what = "rename " + path + " to " + target
			wantSuccess = exists
			err = fs.Rename(path, target)
			if exists {
				delete(files, path)
				files[target] = content
			}
		case 4:
			what = "read " + path
			if !exists {
				_, err = fs.Stat(path)
				wantSuccess = false
			} else {
				requireBytes(t, what, readFile(t, fs, path), []byte(content))
			}
		}

		if wantSuccess {
			must(t, what, err)
		} else {
			requireKind(t, what, err, fault.NotExist)
		}
	}

	var got []string
	for _, d := range dirs {
		names, err := fs.List(d)
		must(t, "list", err)
		for _, n := range names {
			if path := d + "/" + n; path != "a/c" {
				got = append(got, path)
				requireBytes(t, path, readFile(t, fs, path), []byte(files[path]))
			}
		}
	}
	if len(got) != len(files) {
		t.Fatalf("listed %d files, want %d", len(got), len(files))
	}
}
