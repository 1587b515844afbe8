package badger

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

// storeImage is the content of a store's files by their relative paths, without the zeros at the end of large files.
type storeImage map[string][]byte

func imageOf(t *testing.T, dir string) storeImage {
	t.Helper()
	return imageOfSuffix(t, dir, "")
}

func imageOfSuffix(t *testing.T, dir, suffix string) storeImage {
	t.Helper()
	files := storeImage{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || name == "LOCK" || !strings.HasSuffix(name, suffix) {
			return err
		}
		b, err := os.ReadFile(filepath.Join(dir, name))
		if len(b) >= 1<<20 {
			b = b[:len(bytes.TrimRight(b, "\x00"))+64]
		}
		files[name] = b
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// withFile returns a copy in which one file has another content. With nil, the file is missing.
func (files storeImage) withFile(name string, content []byte) storeImage {
	files = maps.Clone(files)
	files[name] = content
	if content == nil {
		delete(files, name)
	}
	return files
}

func (files storeImage) namesWithSuffix(suffix string) []string {
	names := slices.Sorted(maps.Keys(files))
	return slices.DeleteFunc(names, func(s string) bool { return !strings.HasSuffix(s, suffix) })
}

// imageVersions is the number of versions in the image of killedImage. Each version has one key of its own.
const imageVersions = 12

func valueOf(version uint64) string { return strings.Repeat(fmt.Sprint(version, " "), 20) }

// killedImage returns the files of a killed store with one table and two logs of memtables.
func killedImage(t *testing.T, opts Options) storeImage {
	t.Helper()
	dir := t.TempDir()
	logs := storeImage{}
	var files storeImage

	for part := range uint64(3) {
		s := openStore(t, dir, opts)
		for v := part*imageVersions/3 + 1; v <= (part+1)*imageVersions/3; v++ {
			txn := s.Begin(v)
			if err := errors.Join(txn.Set(fmt.Append(nil, v), []byte(valueOf(v))), txn.Commit()); err != nil {
				t.Fatal(err)
			}
		}
		if part == 1 {
			files = imageOf(t, dir)
		}
		if part > 0 {
			memtables := imageOfSuffix(t, dir, ".mem") // a compaction may be removing the two tables of the last part
			logs[fmt.Sprintf("000001/%05d.mem", part)] = memtables[memtables.namesWithSuffix(".mem")[0]]
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}

	maps.Copy(files, logs)
	return files
}

// openAndCheckImage opens an image in dir, and returns its newest version. The store must have all keys up to that
// version.
func openAndCheckImage(t *testing.T, dir string, files storeImage, opts Options) (uint64, error) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(filepath.Join(dir, "000001"), 0o700)); err != nil {
		t.Fatal(err)
	}
	for name, b := range files {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	s, err := Open(dir, opts)
	if err != nil {
		return 0, err
	}

	newest := s.Newest()
	for v := uint64(1); v <= imageVersions; v++ {
		if got, found := getAt(t, s, newest, fmt.Sprint(v)); found != (v <= newest) || (found && got != valueOf(v)) {
			err = fmt.Errorf("version %d has %q for key %d", newest, got, v)
		}
	}
	return newest, errors.Join(err, s.Close())
}

func allocatedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func runPlainAndEncrypted(t *testing.T, test func(t *testing.T, opts Options)) {
	for name, opts := range map[string]Options{"plain": {}, "encrypted": encryptedOptions} {
		opts.MemtableBytes = 1 << 20
		opts.Boot = fixedMountID("one")
		t.Run(name, func(t *testing.T) { test(t, opts) })
	}
}

type damagedCopy struct {
	what    string
	content []byte
}

// damagedCopies returns copies of b with three kinds of damage at an offset.
func damagedCopies(rng *rand.Rand, b []byte, at int) []damagedCopy {
	withBitFlip, withHugeNumber, withZeros := bytes.Clone(b), bytes.Clone(b), bytes.Clone(b)
	withBitFlip[at] ^= 1 << rng.IntN(8)
	copy(withHugeNumber[at:], "\xff\xff\xff\xff\x07") // a huge length, as a varint or not
	clear(withZeros[at:min(at+12, len(b))])
	return []damagedCopy{{"a flipped bit", withBitFlip}, {"a huge number", withHugeNumber}, {"zeros", withZeros}}
}

// No damage to any file ends the process or takes much memory. The store is reported as corrupt, or it has all keys
// up to some version. DFS_SOAK=1 damages every byte.
func TestDamagedFileGivesCorruptErrorOrWholeVersion(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	runPlainAndEncrypted(t, func(t *testing.T, opts Options) {
		files := killedImage(t, opts)
		dir := t.TempDir()
		rng := testenv.PCG(t, 1, 2)
		if newest, err := openAndCheckImage(t, dir, files, opts); newest != imageVersions || err != nil {
			t.Fatalf("without damage: version %d, %v", newest, err)
		}

		for _, name := range files.namesWithSuffix("") {
			original := files[name]
			checkDamage := func(what string, content []byte) {
				before := allocatedBytes()
				_, err := openAndCheckImage(t, dir, files.withFile(name, content), opts)
				// A damaged log costs only the versions from the damage on.
				if isLog := strings.HasSuffix(name, ".mem"); err != nil && (isLog || !errors.Is(err, fault.Corrupt)) {
					t.Errorf("%s of %d bytes, %s: %v", name, len(original), what, err)
				}
				if n := allocatedBytes() - before; n > 512<<20 {
					t.Errorf("%s of %d bytes, %s: %d MiB allocated", name, len(original), what, n>>20)
				}
			}

			if !strings.HasSuffix(name, ".mem") {
				checkDamage("missing", nil)
				checkDamage("empty", []byte{})
			}
			for at := range original {
				for _, d := range damagedCopies(rng, original, at) {
					what := d.what
					content := d.content
					if testenv.Soak() || rng.IntN(len(original)) < testenv.ByTier(1, 2, 2) {
						checkDamage(fmt.Sprint(what, " at ", at), content)
					}
				}
			}
		}
	})
}

// verifyClosed finds damage to every byte of a table, the manifest and the key registry.
func TestVerifyClosedFindsDamageInEveryByte(t *testing.T) {
	runPlainAndEncrypted(t, func(t *testing.T, opts Options) {
		files := killedImage(t, opts)
		dir := t.TempDir()
		rng := testenv.PCG(t, 3, 4)
		badgerOpts := tunedOptions(dir, opts.MemtableBytes, nil)
		if opts.Key != nil {
			badgerOpts = withKey(badgerOpts, *opts.Key)
		}

		writeFile := func(name string, b []byte) {
			f, err := os.OpenFile(filepath.Join(dir, filepath.Base(name)), os.O_WRONLY|os.O_CREATE, 0o600)
			if err == nil {
				_, err = f.Write(b)
			}
			if err := errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
		}
		for name, b := range files {
			writeFile(name, b)
		}

		for _, name := range slices.Concat(files.namesWithSuffix(".sst"), files.namesWithSuffix("MANIFEST"),
			files.namesWithSuffix("KEYREGISTRY")) {
			original := files[name]
			first := 0
			if opts.Key == nil && strings.HasSuffix(name, "KEYREGISTRY") {
				first = registryNonce // a plain registry does not use its nonce
			}
			for at := first; at < len(original); at++ {
				for _, d := range damagedCopies(rng, original, at) {
					what := d.what
					content := d.content
					writeFile(name, content)
					if c, err := verifyClosed(badgerOpts); err != nil || c.manifestTorn ||
						bytes.Equal(content, original) {
						continue
					}

					// Damage to a compressed block may leave its content the same.
					newest, err := openAndCheckImage(t, t.TempDir(), files.withFile(name, content), opts)
					if opts.Key == nil || newest != imageVersions || err != nil {
						t.Errorf("%s: %s at %d is not found: version %d, %v", name, what, at, newest, err)
					}
				}
			}
			writeFile(name, original)
		}
	})
}

// A kill leaves an empty file while badger creates or deletes a log, and a power cut may leave half a record in the
// manifest. Neither is damage.
func TestInterruptedWritesAreNotReportedAsCorruption(t *testing.T) {
	runPlainAndEncrypted(t, func(t *testing.T, opts Options) {
		files := killedImage(t, opts)
		dir := t.TempDir()
		torn := append(bytes.Clone(files["000001/MANIFEST"]), 0, 0, 0, 9, 1, 2, 3, 4, 5, 6)
		newest, err := openAndCheckImage(t, dir, files.withFile("000001/MANIFEST", torn), opts)
		if newest != imageVersions/3 || err != nil {
			t.Errorf("a torn manifest: version %d, %v", newest, err)
		}

		for name, content := range map[string][]byte{
			"00000.mem":   {},
			"00003.mem":   {},
			"00004.mem":   make([]byte, 4096),
			"000009.vlog": {},
		} {
			newest, err := openAndCheckImage(t, dir, files.withFile("000001/"+name, content), opts)
			if newest != imageVersions || err != nil {
				t.Errorf("%s: version %d, %v", name, newest, err)
			}
		}
	})
}

// A person's directory with a number as its name, such as the date of a copy, does not replace the store.
func TestNumberedDirectoryDoesNotReplaceStore(t *testing.T) {
	for name, opens := range map[string]bool{"2": true, "20261226": false, "261226": false} {
		dir := t.TempDir()
		s := openStore(t, dir, Options{})
		txn := s.Begin(1)
		numberedDir := filepath.Join(dir, name)
		err := errors.Join(txn.Set([]byte("k"), []byte("v")), txn.Commit(), s.Close(), os.Mkdir(numberedDir, 0o700))
		if err != nil {
			t.Fatal(err)
		}

		if !opens {
			if _, err := Open(dir, Options{}); err == nil || errors.Is(err, fault.Corrupt) {
				t.Fatalf("beside %s: %v", name, err)
			}
			if err := os.Remove(numberedDir); err != nil {
				t.Fatal(err)
			}
		}
		if v, _ := getAt(t, openStore(t, dir, Options{}), 1, "k"); v != "v" {
			t.Errorf("after %s: %q", name, v)
		}
	}
}
