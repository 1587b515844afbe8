package peerconf

import "testing"

func TestCopyLaterIsRememberedUntilTakenBack(t *testing.T) {
	data := place(t)
	for _, x := range []struct {
		args []string
		env  EnvLookup
		want int64 // -1: refused
	}{
		{nil, env("DFS_COPY_LATER", "2M"), 2 << 20},
		{nil, env(), 2 << 20},
		{[]string{"--no-store"}, env(), -1},
		{[]string{"--copy-later", "10"}, env(), -1},
		{[]string{"--copy-later", "soon"}, env(), -1},
		{[]string{"--copy-later", "10Mb"}, env(), -1},
		{[]string{"--copy-later", "Off"}, env(), 0},
		{[]string{"--copy-later", "1.0 MB/s"}, env(), 1e6},
		{[]string{"--copy-later", "0"}, env(), 0},
		{nil, env(), 0},
	} {
		c, keep, err := Resolve(data, flags(t, x.args...), x.env)
		if err != nil {
			c.CopyLater = -1
		} else if err := RememberFlags(data, keep); err != nil {
			t.Fatal(err)
		}
		if c.CopyLater != x.want {
			t.Errorf("%v: %d, %v", x.args, c.CopyLater, err)
		}
	}
}
