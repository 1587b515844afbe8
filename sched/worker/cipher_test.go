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

// The sidecar encrypts output and confidential tasks from the moment when the peer begins with that, and still reads
// what it stored before.
func TestOutputAndSecretsAreEncryptedOnceEnabled(t *testing.T) {
	dir := t.TempDir()
	cipher := crypt.NewLocalCipher(crypt.Key{1})
	open := func(c *crypt.LocalCipher) *Worker {
		t.Helper()
		w := New(Options{Dir: dir, Cipher: func(context.Context) (*crypt.LocalCipher, error) { return c, nil }})
		if err := w.outputs.open(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.outputs.close)
		return w
	}

	w := open(cipher)
	var names []string
	for task, text := range []string{"an old text", "a new text"} {
		o := w.outputs.create(uint64(task), 1)
		fmt.Fprint(o.Writer(Stdout), text)
		fmt.Fprint(o.Writer(Stderr), text)
		if err := o.Close(); err != nil {
			t.Fatal(err)
		}

		name, err := w.SaveSecret(Secret{Spec: plane.Spec{Command: []string{text}}, Program: []byte(text)})
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
		cipher.Enable()
	}

	old := 0
	found := false
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		found = found || bytes.Contains(b, []byte("a new text"))
		if bytes.Contains(b, []byte("an old text")) {
			old++
		}
		return err
	})
	if err != nil || found || old != 2 {
		t.Errorf("the new text is on the disk: %v; the old one is in %d files, %v", found, old, err)
	}

	w = open(crypt.NewLocalCipher(crypt.Key{1})) // after a restart
	for task, text := range []string{"an old text", "a new text"} {
		ps, next, _, err := w.Read(t.Context(), uint64(task), 1, 0)
		if err != nil || len(ps) != 2 || string(ps[0].Data) != text || ps[1].Stream != Stderr ||
			string(ps[1].Data) != text {
			t.Errorf("%s: %q, %v", text, ps, err)
		}
		if ps, _, ended, err := w.Read(t.Context(), uint64(task), 1, next); len(ps) > 0 || !ended || err != nil {
			t.Errorf("%s: after the end: %q, %v, %v", text, ps, ended, err)
		}
		if s, err := w.Secret(names[task]); err != nil || s.Spec.Command[0] != text || string(s.Program) != text {
			t.Errorf("%s: %+v, %v", text, s, err)
		}
	}

	w = open(crypt.NewLocalCipher(crypt.Key{2}))
	if _, _, _, err := w.Read(t.Context(), 1, 1, 0); !errors.Is(err, fault.Corrupt) {
		t.Errorf("output, with another key: %v", err)
	}
	if _, err := w.Secret(names[1]); !errors.Is(err, fault.Corrupt) {
		t.Errorf("a confidential task, with another key: %v", err)
	}
}
