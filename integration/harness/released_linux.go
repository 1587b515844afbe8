package harness

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"dfs/cluster/level"
)

// Release is a released version. Its data must open. Only the peers of the last release work together with today's.
type Release struct {
	Version string
	Commit  string
	Level   uint32 // the newest format level that it knows

	prepare string // a shell command that runs in its source before the build

	once     sync.Once
	programs string
	err      error
}

// Releases lists the releases, oldest first.
var Releases = []*Release{
	{Version: "0.1.0", Commit: "eaff0cf", Level: level.First, prepare: renameGroups},
	{Version: "0.2.0", Commit: "a364db3", Level: level.Packs},
	{Version: "0.3.0", Commit: "b0aa4cbd", Level: level.Safety},
	{Version: "0.4.0", Commit: "e54a43e9", Level: level.Homes},
	{Version: "0.5.0", Commit: "4a1c6da4", Level: level.Programs},
	{Version: "0.6.0", Commit: "5046564c", Level: level.OnlyCopy},
	{Version: "0.7.0", Commit: "ecc53efc", Level: level.NoSurprises},
	{Version: "0.8.0", Commit: "e4fa94c3", Level: level.Everyday},
	{Version: "0.9.0", Commit: "3d91b2825", Level: level.WayBack},
	{Version: "0.10.0", Commit: "95c38d880", Level: level.TrueResults},
	{Version: "0.11.0", Commit: "63fa22dff", Level: level.SafeDefaults},
	{Version: "0.12.0", Commit: "92ebca901", Level: level.Cooperation},
}

// LastRelease returns the release from which peers are reloaded, and updated one after another.
func LastRelease() *Release { return Releases[len(Releases)-1] }

// ReleaseOf returns the release with a version, which must exist.
func ReleaseOf(version string) *Release {
	return Releases[slices.IndexFunc(Releases, func(r *Release) bool { return r.Version == version })]
}

// renameGroups hides the control groups of 0.1.0 from other tests. A sidecar that starts in another pid namespace takes
// a new, empty group for a leftover, and removes it. Later releases make the group again, but in 0.1.0 the task hangs.
const renameGroups = `sed -i 's/"dfs-task\."/"dfs-first-task."/' sched/runner/jail/cgroup_linux.go`

// EachRelease runs test as a subtest for each release, or with DFS_RELEASES=newest only for that one. Building a
// release takes minutes.
func EachRelease(t *testing.T, test func(*testing.T, *Release)) {
	releases := Releases
	if os.Getenv("DFS_RELEASES") == "newest" {
		releases = releases[len(releases)-1:]
	}
	for _, r := range releases {
		t.Run(r.Version, func(t *testing.T) { test(t, r) })
	}
}

// Source returns the files of the release as a tar archive.
func (r *Release) Source(t testing.TB) []byte {
	t.Helper()
	const script = `git -C "$(git rev-parse --show-toplevel)" archive "$0"`
	archive, err := exec.Command("sh", "-c", script, r.Commit).Output()
	if err != nil {
		SkipOrFail(t, fmt.Sprintf("git cannot read commit %s (%v): git fetch --unshallow", r.Commit, err))
	}
	return archive
}

// Programs returns the directory with the programs of the release, and builds them once.
func (r *Release) Programs(t testing.TB) string {
	t.Helper()
	archive := r.Source(t)
	r.once.Do(func() {
		r.programs = filepath.Join(programsDir, "release-"+r.Version)
		r.err = buildArchive(archive, r.prepare, r.programs)
	})
	if r.err != nil {
		t.Fatalf("build of release %s: %v", r.Version, r.err)
	}
	return r.programs
}

func buildArchive(archive []byte, prepare, outDir string) error {
	src := outDir + "-src"
	if err := os.Mkdir(src, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(src)

	// With -trimpath, results in the build cache do not depend on the directory.
	const script = `tar -x && eval "$1" &&
		GOGC=400 go build -trimpath -ldflags=-w -o "$0/" ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl`
	build := exec.Command("sh", "-c", script, outDir, prepare)
	build.Dir = src
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	build.Stdin = bytes.NewReader(archive)
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// StopForUpdate gives the peer the programs of this tree. If it runs, their `dfsd stop` ends it.
func (p *Peer) StopForUpdate() {
	p.cluster.t.Helper()
	p.ProgramsDir = ""
	if out, code := p.Dfsd("stop"); code != 0 && p.IsRunning() {
		p.cluster.t.Fatalf("peer %d does not stop: exit code %d, %s", p.number, code, out)
	}
	p.WaitExitCode()
}

// Update updates peers in the way that works from every release: it stops all of them, and then starts them with the
// programs of this tree. It returns when they serve.
func (c *Cluster) Update(peers ...*Peer) {
	c.t.Helper()
	for _, p := range peers {
		p.StopForUpdate()
	}
	for _, p := range peers {
		p.Up()
	}
	for _, p := range peers {
		p.WaitReady()
	}
}
