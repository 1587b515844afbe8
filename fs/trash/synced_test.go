package trash

import (
	"strings"
	"testing"
)

func TestDisplacedFilesHaveTheirOwnNames(t *testing.T) {
	const marker = "/p/.dfs-sync-0123abcd"
	staged := func(successor, name string) string {
		return marker + strings.Repeat("1", 20) + strings.Repeat(successor, 12) + "." + name
	}
	names := []string{staged("0", "a.txt"), staged("2", "b"), marker, staged("0", "..")}
	r := newRig(t)
	r.make(0, 0o755, append([]string{"/p/", "/p/b"}, names...)...)
	r.removeAs(1, names...)
	r.lists(root, "/p/a.txt", "/p/a.txt")
	if plan, err := r.restore(root, Ask{Path: "/p"}); err != nil || len(plan.Steps) != 1 || len(plan.Left) != 0 {
		t.Errorf("only the removed file should come back: %+v, %v", plan, err)
	}
	r.stat("/p/a.txt")
	_, err := r.restore(root, Ask{Path: "/p/b", To: "/earlier"})
	r.must(err)
}
