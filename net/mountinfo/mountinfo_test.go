package mountinfo

import (
	"errors"
	"slices"
	"testing"

	"dfs/net/fault"
)

const sample = `22 27 0:21 / /proc rw,nosuid shared:5 - proc proc rw
44 27 0:39 /a\040dir /mnt/my\040drive rw,nosuid,nodev,relatime - fuse.dfs /var/lib/a\134b rw,user_id=0
45 27 0:40 / /bare rw - tmpfs
` + "46 27 0:41 / /wide\u3000space rw - tmpfs  rw,size=4k\n"

func TestParse(t *testing.T) {
	want := []Mount{
		{"22", "27", "0:21", "/", "/proc", "rw,nosuid", "proc", "proc", "rw"},
		{"44", "27", "0:39", "/a dir", "/mnt/my drive", "rw,nosuid,nodev,relatime", "fuse.dfs", `/var/lib/a\b`,
			"rw,user_id=0"},
		{"45", "27", "0:40", "/", "/bare", "rw", "tmpfs", "", ""},
		{"46", "27", "0:41", "/", "/wide\u3000space", "rw", "tmpfs", "", "rw,size=4k"},
	}
	if got, err := Parse(sample); err != nil || !slices.Equal(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := Parse("nonsense\n" + sample); !errors.Is(err, fault.Invalid) || !slices.Equal(got, want) {
		t.Errorf("after nonsense: %+v, %v", got, err)
	}
}

func TestContainingFindsTheInnermostAndLatestMount(t *testing.T) {
	mounts := []Mount{{ID: "root", Point: "/"}, {ID: "covered", Point: "/a"}, {ID: "a", Point: "/a"}}

	for path, want := range map[string]string{"/": "root", "/ab": "root", "/a": "a", "/a/b": "a"} {
		if got := Containing(mounts, path).ID; got != want {
			t.Errorf("%s lies in %q, want %q", path, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add(`1 2 3 / \777\1 rw - x \`)
	f.Fuzz(func(t *testing.T, s string) { _, _ = Parse(s) })
}
