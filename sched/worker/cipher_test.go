package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// The sidecar encrypts output and confidential tasks from the moment when the peer enables encryption, and still reads
// what it stored before.
func TestOutputAndSecretsAreEncryptedOnceEnabled(t *testing.T) {
	dir := t.TempDir()
	cipher := crypt.NewLocalCipher(crypt.Key{1})
	openWorker := func(c *crypt.LocalCipher) *Worker {
		t.Helper()
		w := New(Options{Dir: dir, Cipher: func(context.Context) (*crypt.LocalCipher, error) { return c, nil }})
		if err := w.outputs.open(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.outputs.close)
		return w
	}

	w := openWorker(cipher)
	var names []string
	for task, text := range []string{"an old text", "a new text"} {
		output := w.outputs.create(uint64(task), 1)
		fmt.Fprint(output.Writer(Stdout), text)
		fmt.Fprint(output.Writer(Stderr), text)
		if err := output.Close(); err != nil {
			t.Fatal(err)
		}

		name, err := w.SaveSecret(Secret{Spec: plane.Spec{Command: []string{text}}, Program: []byte(text)})
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
		cipher.Enable()
	}

	oldTextFiles := 0
	newTextFound := false
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		newTextFound = newTextFound || bytes.Contains(b, []byte("a new text"))
		if bytes.Contains(b, []byte("an old text")) {
			oldTextFiles++
		}
		return err
	})
	if err != nil || newTextFound || oldTextFiles != 2 {
		t.Errorf("the new text is on the disk: %v; the old one is in %d files, %v", newTextFound, oldTextFiles, err)
	}

	w = openWorker(crypt.NewLocalCipher(crypt.Key{1})) // after a restart
	for task, text := range []string{"an old text", "a new text"} {
		pieces, next, _, err := w.Read(t.Context(), uint64(task), 1, 0)
		if err != nil || len(pieces) != 2 || string(pieces[0].Data) != text || pieces[1].Stream != Stderr ||
			string(pieces[1].Data) != text {
			t.Errorf("%s: %q, %v", text, pieces, err)
		}
		if pieces, _, ended, err := w.Read(t.Context(), uint64(task), 1, next); len(pieces) > 0 || !ended ||
			err != nil {
			t.Errorf("%s: after the end: %q, %v, %v", text, pieces, ended, err)
		}
		if secret, err := w.Secret(names[task]); err != nil || secret.Spec.Command[0] != text ||
			string(secret.Program) != text {
			t.Errorf("%s: %+v, %v", text, secret, err)
		}
	}

	w = openWorker(crypt.NewLocalCipher(crypt.Key{2}))
	if _, _, _, err := w.Read(t.Context(), 1, 1, 0); !errors.Is(err, fault.Corrupt) {
		t.Errorf("output, with another key: %v", err)
	}
	if _, err := w.Secret(names[1]); !errors.Is(err, fault.Corrupt) {
		t.Errorf("a confidential task, with another key: %v", err)
	}
}
