package main

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

// The output names the change that the command has made.
func TestEncryptionOutputSaysWhatChanged(t *testing.T) {
	rotated := "new data gets another key from now on (key 2); older data keeps its key\n"
	for _, c := range []struct {
		before uint32
		after  admin.Encryption
		want   string
	}{
		{1, admin.Encryption{DataKey: 1}, "already encrypted, nothing to do (key 1)\n"},
		{0, admin.Encryption{DataKey: 1}, "the contents of all files are encrypted (key 1)\n"},
		{1, admin.Encryption{DataKey: 1, DoneBytes: 7}, "the contents of all files are encrypted (key 1)\n"},
		{1, admin.Encryption{DataKey: 2}, rotated},
		{0, admin.Encryption{DataKey: 1, Running: true}, "encrypting older files: looking for them\n"},
		{1, admin.Encryption{DataKey: 2, Running: true, LeftBytes: 7}, rotated +
			"encrypting older files: 0 B done, 7 B left\n"},
		{0, admin.Encryption{DataKey: 1, Remains: []string{"a", "b"}, Away: []string{"a"}, Restart: []string{"b"}},
			"all files are encrypted; plain data may still be on the disk of a, b; start dfsd on a; " +
				"run dfsd reload on b\n"},
	} {
		var out strings.Builder
		printEncryption(&out, admin.Encryption{DataKey: c.before}, c.after)
		if out.String() != c.want {
			t.Errorf("after key %d, %+v: %q, want %q", c.before, c.after, out.String(), c.want)
		}
	}

	var out strings.Builder
	printEncryption(&out, admin.Encryption{DataKey: 1, Remains: []string{"a"}}, admin.Encryption{DataKey: 1})
	if want := "the contents of all files are encrypted (key 1)\n"; out.String() != want {
		t.Errorf("after waiting for a peer: %q, want %q", out.String(), want)
	}
}
