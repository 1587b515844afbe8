package link

import (
	"testing"
	"testing/synctest"

	"dfs/net/clock/clocktest"
	"dfs/sched/plane"
)

// The report of an idle sidecar does not expire, and follows the machine's load and memory. A change of tasks ends
// that, even if the sidecar hangs.
func TestIdleReportLastsUntilTasksChange(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		var last LastReport
		var hub Hub
		advanceAge := func() {
			synctest.Wait()
			last.reportedAt -= 2 * ReportTTL
			last.meter.readAt -= 2 * ReportTTL
		}
		const impossible = 1 << 60

		go last.Rest(t.Context(), plane.Report{Slots: 2, OtherLoad: impossible, Memory: impossible}, &hub)
		synctest.Wait()
		hub.Publish([]string{"another topic"})
		advanceAge()
		if r := last.Get(); r.Slots != 2 || r.OtherLoad == impossible || r.Memory == impossible {
			t.Errorf("during the rest: %+v", r)
		}

		hub.Publish([]string{plane.TopicTasks})
		synctest.Wait()
		if r := last.Get(); r.Slots != 2 {
			t.Errorf("just after the rest: %+v", r)
		}
		advanceAge()
		if r := last.Get(); r.Slots != 0 {
			t.Errorf("long after the rest: %+v", r)
		}
	})
}
