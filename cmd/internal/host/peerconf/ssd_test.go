package peerconf

import (
	"errors"
	"path/filepath"
	"reflect"
	"testing"

	"dfs/blockstore/disks"
	"dfs/net/fault"
)

func TestSSDSettingIsParsedOrRefused(t *testing.T) {
	data := newDataDir(t)
	extraDisk := filepath.Join(filepath.Dir(data), "b")
	for _, c := range []struct {
		args     []string
		want     disks.SSDSetting
		warnings int
	}{
		{nil, disks.SSDSetting{}, 0},
		{[]string{"--ssd", "auto"}, disks.SSDSetting{}, 0},
		{[]string{"--ssd", "Off"}, disks.SSDSetting{Off: true}, 0},
		{[]string{"--ssd", "~/b/, " + data, "--disk", extraDisk}, disks.SSDSetting{Dirs: []string{extraDisk, data}}, 0},
		{[]string{"--ssd", extraDisk, "--ssd", data}, disks.SSDSetting{Dirs: []string{extraDisk, data}}, 1},
	} {
		cfg, _, err := Resolve(data, parseFlags(t, c.args...), fakeEnv())
		if err != nil || !reflect.DeepEqual(cfg.SSDSetting(), c.want) || len(cfg.Warnings(false)) != c.warnings {
			t.Errorf("%q: %+v, %q, %v", c.args, cfg.SSDSetting(), cfg.Warnings(false), err)
		}
	}

	for _, text := range []string{"b", "yes", data + ",", data + "\x1b"} {
		if _, _, err := Resolve(data, parseFlags(t, "--ssd", text), fakeEnv()); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
