package acl

import (
	"slices"
	"testing"
)

func TestAccessWithoutCapabilities(t *testing.T) {
	list := ACL{{UserObj, 7, NoID}, {User, 7, 5}, {GroupObj, 4, NoID}, {Group, 2, 30}, {Mask, 6, NoID},
		{Other, 1, NoID}}
	plain := FilePerms{UID: 1, GID: 10, Mode: 0o641}
	listed := FilePerms{UID: 1, GID: 10, Mode: 0o761, List: list}

	for _, x := range []struct {
		file   FilePerms
		uid    uint32
		groups []uint32
		want   string // the rights that the user has, one by one
	}{
		{plain, 1, nil, "rw-"},
		{plain, 1, []uint32{10}, "rw-"},
		{plain, 2, []uint32{10}, "r--"},
		{plain, 2, []uint32{9, 10}, "r--"},
		{plain, 2, nil, "--x"},
		{plain, 0, nil, "--x"}, // root is no exception
		{listed, 1, nil, "rwx"},
		{listed, 5, nil, "rw-"}, // the mask takes the x away
		{listed, 5, []uint32{10}, "rw-"},
		{listed, 2, []uint32{10}, "r--"},
		{listed, 2, []uint32{30}, "-w-"},
		{listed, 2, []uint32{10, 30}, "rw-"},
		{listed, 2, nil, "--x"},
	} {
		u := Subject{x.uid, func(g uint32) bool { return slices.Contains(x.groups, g) }}
		got := []byte("rwx")
		for i := range got {
			if !x.file.May(u, 4>>i) {
				got[i] = '-'
			}
		}
		if string(got) != x.want {
			t.Errorf("user %d in %v on %+v: %s, want %s", x.uid, x.groups, x.file, got, x.want)
		}
	}

	if u := (Subject{2, func(g uint32) bool { return g == 10 || g == 30 }}); listed.May(u, 6) {
		t.Error("two groups together gave what neither has")
	}
}
