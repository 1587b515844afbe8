package peerconf

import (
	"os"
	"path/filepath"
	"testing"
)

const zoneInUTF16 = "\xff\xfez\x00o\x00n\x00e\x00=\x00'\x00\x2e\x04'\x00"

func TestSettingsMayBeSavedInUTF16(t *testing.T) {
	values, err := parseTOML("dfsd.toml", []byte(zoneInUTF16))

	if err != nil || values["zone"] != "Ю" {
		t.Errorf("got %q, %v, want the zone Ю", values, err)
	}
}

func TestReplaceStatementKeepsComments(t *testing.T) {
	for _, c := range []struct{ text, replacement, want string }{
		{"# disk = 1", "disk = 2", "# disk = 1\ndisk = 2\n"},
		{"# a\r\n'disk' = \"#\" # b # c\r\nzone = 1", "disk = 2", "# a\r\ndisk = 2 # b # c\r\nzone = 1"},
		{"zone = '''\ndisk = 1\n'''\ndisk = 1\n", "", "zone = '''\ndisk = 1\n'''\n"},
		{"disk = [\n 'a#', # a\n 'b',\n] # b\nzone = 1\n", "", "# a\n# b\nzone = 1\n"},
		{"\ufeffdisk = 1\n", "disk = 2", "disk = 2\n"},
		{zoneInUTF16, "disk = 2", "zone='Ю'\ndisk = 2\n"},
		{zoneInUTF16, "", zoneInUTF16},
	} {
		if got := replaceStatement(c.text, "disk", c.replacement); got != c.want {
			t.Errorf("%q became %q, want %q", c.text, got, c.want)
		}
	}
}

func TestUndoKeepsALaterEdit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dfsd.toml")
	first := FileEdits{{Path: path, Old: "a", New: "b"}}
	later := FileEdits{{Path: path, Old: "b", New: "c"}}
	if first.Write() != nil || later.Write() != nil || first.Undo() == nil || append(first, later...).Undo() != nil {
		t.Error("only the last edit can be undone")
	}
	if text, _ := os.ReadFile(path); string(text) != "a" {
		t.Errorf("the file has %q", text)
	}
}
