package peerconf

import "testing"

func TestCopyLaterIsRememberedUntilTurnedOff(t *testing.T) {
	data := newDataDir(t)
	for _, tc := range []struct {
		args []string
		env  EnvLookup
		want int64 // -1: refused
	}{
		{nil, fakeEnv("DFS_COPY_LATER", "2M"), 2 << 20},
		{nil, fakeEnv(), 2 << 20},
		{[]string{"--no-store"}, fakeEnv(), -1},
		{[]string{"--copy-later", "10"}, fakeEnv(), -1},
		{[]string{"--copy-later", "soon"}, fakeEnv(), -1},
		{[]string{"--copy-later", "10Mb"}, fakeEnv(), -1},
		{[]string{"--copy-later", "Off"}, fakeEnv(), 0},
		{[]string{"--copy-later", "1.0 MB/s"}, fakeEnv(), 1e6},
		{[]string{"--copy-later", "0"}, fakeEnv(), 0},
		{nil, fakeEnv(), 0},
	} {
		cfg, toRemember, err := Resolve(data, parseFlags(t, tc.args...), tc.env)
		if err != nil {
			cfg.CopyLater = -1
		} else if err := RememberFlags(data, toRemember); err != nil {
			t.Fatal(err)
		}
		if cfg.CopyLater != tc.want {
			t.Errorf("%v: %d, %v", tc.args, cfg.CopyLater, err)
		}
	}
}
