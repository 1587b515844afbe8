package worker

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// Output and secrets from before the encryption are encrypted afterwards. Readers keep their positions, and the output
// of a running attempt follows when that has ended.
func TestOldOutputAndSecretsAreEncryptedAfterwards(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	dir := t.TempDir()
	cipher := crypt.NewLocalCipher(crypt.Key{1})
	text := []byte("an old text")
	w := New(Options{Dir: dir, Cipher: func(context.Context) (*crypt.LocalCipher, error) { return cipher, nil }})
	must(w.outputs.open())
	t.Cleanup(w.outputs.close)

	write := func(output *Output, stream byte, b []byte) {
		t.Helper()
		_, err := output.Writer(stream).Write(b)
		must(err)
	}
	countPlainFiles := func() (n int) {
		must(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(path)
			if bytes.Contains(b, text) {
				n++
			}
			return err
		}))
		return n
	}
	readAll := func(task uint64) map[int64][]Piece {
		piecesByOffset := map[int64][]Piece{}
		for offset, ended := int64(0), false; !ended; {
			pieces, next, end, err := w.Read(t.Context(), task, 1, offset)
			must(err)
			piecesByOffset[offset] = pieces
			offset = next
			ended = end
		}
		return piecesByOffset
	}

	long, exact, running := w.outputs.create(1, 1), w.outputs.create(2, 1), w.outputs.create(3, 1)
	for i := range 20 {
		write(long, byte(Stdout+i%2), bytes.Repeat(text, 1+i*400))
	}
	write(exact, Stdout, append(make([]byte, chunkBytes-headerBytes-len(text)), text...))
	write(running, Stdout, text)
	must(errors.Join(long.Close(), exact.Close()))
	name, err := w.SaveSecret(Secret{Spec: plane.Spec{Command: []string{string(text)}}})
	must(err)
	before := []map[int64][]Piece{readAll(1), readAll(2)}
	if n := countPlainFiles(); n != 4 || len(before[0]) < 4 {
		t.Fatalf("%d plain files and %d reads: this test shows nothing", n, len(before[0]))
	}

	cipher.Enable()
	if remaining, err := w.outputs.encryptAll(t.Context(), cipher); remaining != 1 || err != nil ||
		countPlainFiles() != 2 {
		t.Errorf("%d attempts are left, and %d plain files, %v", remaining, countPlainFiles(), err)
	}
	write(running, Stderr, []byte("a new text"))
	must(running.Close())
	before = append(before, readAll(3))

	w.encryptOldFiles(t.Context())
	if _, err := os.Stat(filepath.Join(dir, link.EncryptedFile)); err != nil || countPlainFiles() != 0 {
		t.Errorf("%d plain files, %v", countPlainFiles(), err)
	}
	for i, want := range before {
		if !reflect.DeepEqual(readAll(uint64(i+1)), want) {
			t.Errorf("task %d has other output", i+1)
		}
	}
	if secret, err := w.Secret(name); err != nil || secret.Spec.Command[0] != string(text) {
		t.Errorf("the secret is %+v, %v", secret, err)
	}

	cipher = crypt.NewLocalCipher(crypt.Key{2})
	if _, _, _, err := w.Read(t.Context(), 1, 1, 0); !errors.Is(err, fault.Corrupt) {
		t.Errorf("with another key: %v", err)
	}
}
