package versions

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

const siteTree = "/w/ /w/site/ /w/site/sub/ /w/site/sub/f /w/site.new/ /w/site.new/sub/ /w/site.new/sub/f"

func TestTopmostFolderThatMovedLaterIsNamed(t *testing.T) {
	const site, removal = "/w/site:other-folder", "rm /w/site/ /w/site/sub/ /w/site/sub/f"
	for _, c := range []struct{ script, path, want string }{
		{"then, swap /w/site", "/w/site", site},
		{"then, swap /w/site", "/w/site/sub", site},
		{"then, swap /w/site", "/w/site/sub/f", site},
		{"then, swap /w/site", "/w/site/unknown", site},
		{"then, swap /w/site", "/w", site + " /w/site.old:other-folder"},
		{"then, mv /w/site/sub /w/site/x, mv /w /v", "/v/site", "/v:other-folder"},
		{"then, mv /w/site/sub /w/site/x, swap /w/site", "/w", site + " /w/site.old:other-folder"},
		{"then, mv /w /v, save /v/site/sub/f", "/v", "/v/site/sub/f /v:other-folder"},
		{"then, swap /w/site, " + removal, "/w/site/sub/f", "/w/site/sub/f " + site},
		{"then, new /w/x/, mv /w/site /w/x/site", "/w", "/w/x/site:other-folder"},

		// The requested folder is younger.
		{"then, mv /w/site /w/old, new /w/site/", "/w/site", site},
		{"then, " + removal + ", new /w/site/", "/w/site", "/w/site/sub /w/site/sub/f"},

		// No folder of that time has moved since.
		{"swap /w/site, then, chmod /w/site, new /w/site/x /w/x", "/w", ""},
		{"then, new /w/x/, mv /w/x /w/y", "/w", ""},
		{"then, mv /w/site.new /w/next", "/w/site", ""},
	} {
		t.Run(c.script+": "+c.path, func(t *testing.T) {
			s := newScenario(t)
			s.createTree(siteTree)

			s.requirePlan(teacher, RestoreRequest{Path: c.path, At: s.runScript(c.script)}, c.want)
		})
	}
}

func TestCopyOfSwappedFolderIsNamedFromItsFormatLevelOn(t *testing.T) {
	for format, named := range map[uint32]string{level.SafeDefaults: " /w/site:other-folder", level.TrueResults: ""} {
		s := newScenarioAtLevel(t, format)
		s.createTree(siteTree)
		request := RestoreRequest{Path: "/w/site", At: s.runScript("then, swap /w/site"), To: "/out/copy"}

		s.requirePlan(teacher, request, "/out/copy/sub/f"+named)
	}
}

func TestUndoingARemovalNamesNoMovedFolder(t *testing.T) {
	s := newScenario(t)
	s.createTree(siteTree)
	earlier := s.runScript("snapshot, then")
	beforeRemoval := s.now + meta.Time(time.Minute) - 1
	s.runScript("rm /w/site/sub/ /w/site/sub/f, mv /w/site /w/x, mv /w /v")

	s.requirePlan(teacher, RestoreRequest{Path: "/v/x", At: beforeRemoval, OnlyMissing: true}, "/v/x/sub /v/x/sub/f")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/x/sub", Newest: true}, "/v/x/sub /v/x/sub/f@1")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/x/sub", At: beforeRemoval, To: "/out/c"}, "/out/c /out/c/f")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/x/sub", At: earlier, To: "/out/c"},
		"/out/c /out/c/f /v:other-folder")
}
