package peerconf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

func TestSplitDiskKeepsDriveLetters(t *testing.T) {
	for text, want := range map[string][2]string{
		`D:`:         {`D:\`, ""},
		`D:\`:        {`D:\`, ""},
		`D:\dfs`:     {`D:\dfs`, ""},
		`D:/dfs`:     {`D:/dfs`, ""},
		`D:\dfs:2T`:  {`D:\dfs`, "2T"},
		`D::2T`:      {`D:\`, "2T"},
		`D:2T`:       {`D:\`, "2T"},
		`d`:          {`d`, ""},
		`\\?\D:\dfs`: {`\\?\D:\dfs`, ""},
	} {
		if dir, size := splitDisk(text, true); [2]string{dir, size} != want {
			t.Errorf("%s is %s with size %q", text, dir, size)
		}
	}
}

func TestDiskSettingIsResolvedFromEverySource(t *testing.T) {
	data := newDataDir(t)
	home := filepath.Dir(data)
	t.Chdir(home)
	diskB, diskC := filepath.Join(home, "b,1"), filepath.Join(home, "c")

	check := func(env EnvLookup, args []string, want ...admin.DiskAsk) map[string]string {
		t.Helper()
		cfg, toRemember, err := Resolve(data, parseFlags(t, args...), env)
		if err != nil || !slices.Equal(cfg.DiskList(), want) {
			t.Fatalf("%v: %+v, %v", args, cfg.DiskList(), err)
		}
		return toRemember
	}

	bothDisks := []admin.DiskAsk{{Path: diskB}, {Path: diskC, Bytes: 100 << 30}}
	check(fakeEnv(), nil)
	check(fakeEnv("DFS_DISK", "~/c:1G, "+home), nil, admin.DiskAsk{Path: diskC, Bytes: 1 << 30},
		admin.DiskAsk{Path: home})
	toRemember := check(fakeEnv("DFS_DISK", home), []string{"--disk", "b,1/", "--disk=~/c:100 GiB", "--disk", diskB},
		bothDisks...)

	if err := RememberFlags(data, toRemember); err != nil {
		t.Fatal(err)
	}
	t.Chdir(os.TempDir())
	check(fakeEnv(), nil, bothDisks...)

	writeFile(t, filepath.Join(data, "dfsd.toml"), `disk = ["~/c:100G", "../b,1"]`)
	check(fakeEnv(), nil, bothDisks[1], bothDisks[0])
	writeFile(t, filepath.Join(data, "dfsd.toml"), `disk = "~/c:100G"`)
	check(fakeEnv(), nil, bothDisks[1])

	for _, args := range [][]string{{"c:2"}, {"c:2X"}, {":2T"}, {"c\nd"}, {"c\x1b"}, {"c:1G", "--disk", "c:2G"}} {
		_, _, err := Resolve(data, parseFlags(t, append([]string{"--disk"}, args...)...), fakeEnv())
		if !errors.Is(err, fault.Invalid) {
			t.Errorf("%q: %v", args, err)
		}
	}
}
