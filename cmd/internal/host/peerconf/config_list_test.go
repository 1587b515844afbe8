package peerconf

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"runtime"
	"testing"

	"dfs/net/fault"
)

func TestTOMLArrayEqualsCommaSeparatedList(t *testing.T) {
	data := newDataDir(t)
	resolve := func(format string, args ...any) (Config, error) {
		writeFile(t, filepath.Join(data, "dfsd.toml"), fmt.Sprintf(format, args...))
		cfg, _, err := Resolve(data, parseFlags(t), fakeEnv())
		return cfg, err
	}
	lists := map[string][2]string{"ssd": {"~/a", "~/b"}, "task-paths": {"~/a", "~/b"}, "tracker": {"a", "b:1"}}
	if runtime.GOOS != "windows" {
		lists["map-user"] = [2]string{"3001=3000", "3003=3002"}
		lists["map-group"] = lists["map-user"]
	}

	for name, items := range lists {
		got, err := resolve("%s = [%q, %q]", name, items[0], items[1])
		want, wantErr := resolve("%s = %q", name, items[0]+","+items[1])
		if err != nil || wantErr != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v, %v", name, got, err, want, wantErr)
		}
		if _, err := resolve("%s = []", name); err != nil {
			t.Errorf("an empty %s: %v", name, err)
		}
	}

	for _, text := range []string{`zone = ["a"]`, `data = ["/a"]`, `map-user = [1]`, `ssd = [["/a"]]`} {
		if _, err := resolve("%s", text); !errors.Is(err, fault.Invalid) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
