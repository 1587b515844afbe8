//go:build linux

package home

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
)

func TestQuotaEventsAreNotRepeatedByNewLeadersOrRestarts(t *testing.T) {
	runWithServers(t, 3, func(h *homeFixture) {
		h.Must(h.first.Use(func(d Mount) error { return d.Mkdir("/secret") }))
		setLimit := func(bytes int64) admin.DirQuota {
			return mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.DirQuotas, error) {
				return n.SetQuota(ctx, "/secret", admin.QuotaLimits{Bytes: &bytes})
			}).Directories[0]
		}
		inode := fmt.Sprintf("inode %d ", setLimit(100*kiB).Ino)
		wantEvents := func(when string, nearlyFull, full int) {
			time.Sleep(10 * time.Second)
			got := []int{h.countAlerts("quota nearly full", inode), h.countAlerts("quota full", inode)}
			if want := []int{nearlyFull, full}; !slices.Equal(got, want) {
				h.Failf("%s: got %v events about a nearly full and a full quota, want %v", when, got, want)
			}
		}

		h.save(h.first, "/secret/a", 90*kiB)
		wantEvents("at 90 %", 1, 0)
		h.save(h.first, "/secret/b", 10*kiB)
		wantEvents("at 100 %", 1, 1)
		if h.countAlerts("quota nearly full", "secret")+h.countAlerts("quota full", "secret") > 0 {
			h.Failf("an event names the directory")
		}

		leader := h.members[slices.IndexFunc(h.members, func(m *Machine) bool {
			s := mustStatus(m)
			return s.Cluster.Leader == s.Self.ID
		})]
		leader.Crash()
		time.Sleep(15 * time.Second)
		leader.Start()
		h.awaitHealth()
		wantEvents("after a crash of the leader", 1, 1)

		setLimit(200 * kiB)
		wantEvents("at 50 %", 1, 1)
		setLimit(100 * kiB)
		wantEvents("full again on the same day", 1, 1)

		restartAfterADay := func() {
			for _, m := range h.members {
				m.Stop()
			}
			time.Sleep(25 * time.Hour)
			h.startAll()
			h.awaitHealth()
		}
		restartAfterADay()
		wantEvents("on the next day", 1, 2)
		restartAfterADay()
		wantEvents("still full on the third day", 1, 2)
	})
}
