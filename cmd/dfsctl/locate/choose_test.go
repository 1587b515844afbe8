package locate

import (
	"strings"
	"testing"

	"dfs/cmd/internal/host/mounttab"
)

func TestDefaultPeerIsPickedOnlyIfUnambiguous(t *testing.T) {
	mounts := []mounttab.Mount{{Point: "/m/1", Data: "/d/1"}, {Point: "/m/2", Data: "/d/2"}}
	for _, c := range []struct {
		what       string
		candidates defaultPeerCandidates
		want       string
		problem    string
	}{
		{"nobody runs", defaultPeerCandidates{defaultDataDir: "/h"}, "/h", ""},
		{"nobody runs, the user has a peer", defaultPeerCandidates{defaultDataDir: "/h", defaultHasPeer: true}, "/h",
			""},
		{"the user's runs beside others", defaultPeerCandidates{
			defaultDataDir:  "/h",
			defaultHasPeer:  true,
			runningDataDirs: []string{"/d/1", "/h"},
		},
			"/h", ""},
		{"the user's is off", defaultPeerCandidates{
			defaultDataDir:  "/h",
			defaultHasPeer:  true,
			runningDataDirs: []string{"/d/1"},
		}, "",
			"no daemon runs on /h"},
		{"the service is off", defaultPeerCandidates{defaultDataDir: "/h", serviceDataDir: "/s"}, "",
			"no daemon runs on /s"},
		{"one without a mount", defaultPeerCandidates{defaultDataDir: "/h", runningDataDirs: []string{"/d/9"}}, "/d/9",
			""},
		{"two", defaultPeerCandidates{defaultDataDir: "/h", mounts: mounts, runningDataDirs: []string{"/d/1", "/d/9"}},
			"", "/m/1, /d/9"},
		{"in a mount of two", defaultPeerCandidates{
			workDir:         "/m/2/x",
			defaultDataDir:  "/h",
			defaultHasPeer:  true,
			mounts:          mounts,
			runningDataDirs: []string{"/d/1", "/d/2", "/h"},
		}, "/d/2", ""},
	} {
		data, err := c.candidates.pick()
		if data != c.want || (err == nil) != (c.problem == "") || (err != nil &&
			!strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%s: %q, %v", c.what, data, err)
		}
	}
}
