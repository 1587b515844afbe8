package acl

import (
	"slices"
	"testing"
)

func TestAccessWithoutCapabilities(t *testing.T) {
	entries := ACL{{UserObj, 7, NoID}, {User, 7, 5}, {GroupObj, 4, NoID}, {Group, 2, 30}, {Mask, 6, NoID},
		{Other, 1, NoID}}
	modeOnlyFile := FilePerms{UID: 1, GID: 10, Mode: 0o641}
	fileWithACL := FilePerms{UID: 1, GID: 10, Mode: 0o761, List: entries}

	for _, tc := range []struct {
		file   FilePerms
		uid    uint32
		groups []uint32
		want   string // the rights that the user has, one by one
	}{
		{modeOnlyFile, 1, nil, "rw-"},
		{modeOnlyFile, 1, []uint32{10}, "rw-"},
		{modeOnlyFile, 2, []uint32{10}, "r--"},
		{modeOnlyFile, 2, []uint32{9, 10}, "r--"},
		{modeOnlyFile, 2, nil, "--x"},
		{modeOnlyFile, 0, nil, "--x"}, // root is no exception
		{fileWithACL, 1, nil, "rwx"},
		{fileWithACL, 5, nil, "rw-"}, // the mask takes the x away
		{fileWithACL, 5, []uint32{10}, "rw-"},
		{fileWithACL, 2, []uint32{10}, "r--"},
		{fileWithACL, 2, []uint32{30}, "-w-"},
		{fileWithACL, 2, []uint32{10, 30}, "rw-"},
		{fileWithACL, 2, nil, "--x"},
	} {
		subject := Subject{tc.uid, func(g uint32) bool { return slices.Contains(tc.groups, g) }}
		got := []byte("rwx")
		for i := range got {
			if !tc.file.May(subject, 4>>i) {
				got[i] = '-'
			}
		}
		if string(got) != tc.want {
			t.Errorf("user %d in %v on %+v: %s, want %s", tc.uid, tc.groups, tc.file, got, tc.want)
		}
	}

	if subject := (Subject{2, func(g uint32) bool { return g == 10 || g == 30 }}); fileWithACL.May(subject, 6) {
		t.Error("two groups together gave what neither has")
	}
}
