package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
	_ "time/tzdata"

	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/mem"
	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func TestBackupStateAndNextRunFollowHistory(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixNano() }
	for name, tc := range map[string]struct {
		backup state.Backup
		state  string
		next   time.Duration
	}{
		"new":             {state.Backup{Since: ago(time.Hour)}, admin.BackupNone, 0},
		"never completed": {state.Backup{Since: ago(2 * day)}, admin.BackupOverdue, 0},
		"fresh":           {state.Backup{Good: ago(time.Hour)}, admin.BackupGood, 23 * time.Hour},
		"a little late":   {state.Backup{Good: ago(26 * time.Hour)}, admin.BackupGood, 0},
		"its peer is off": {state.Backup{Good: ago(31 * time.Hour)}, admin.BackupOverdue, 0},
		"slow":            {state.Backup{Good: ago(31 * time.Hour), Took: int64(8 * time.Hour)}, admin.BackupGood, 0},
		"failed once":     {state.Backup{Good: ago(day), Failed: ago(0), Failures: 1}, admin.BackupFailed, time.Minute},
		"failed often": {state.Backup{Good: ago(9 * day), Failed: ago(0), Failures: 200},
			admin.BackupOverdue, time.Hour},
		"wrong clock": {state.Backup{Good: ago(-300 * day)}, admin.BackupOverdue, 0},
	} {
		tc.backup.Every = int64(day)
		if status := statusOf(tc.backup, admin.BackupRules{}, "a", now); status.State != tc.state ||
			status.Next.Sub(now) != tc.next {
			t.Errorf("%s: %s, next in %v; want %s, %v", name, status.State, status.Next.Sub(now), tc.state, tc.next)
		}
	}

	status := statusOf(state.Backup{Good: ago(400 * day)}, admin.BackupRules{}, "a", now)
	if status.State != admin.BackupGood || status.Next != nil ||
		DescribeLastGood(status) != "the last good one is 400d old" {
		t.Errorf("without a schedule: %+v", status)
	}
}

// newRegistries returns the registries of two peers, and the kinds of their events.
func newRegistries(t *testing.T) (a, b *PlanRegistry, events *[]string) {
	t.Helper()
	log, err := statetest.New(mem.New(), nil, 2, 1, time.Now)
	if err != nil {
		t.Fatal(err)
	}

	propose := func(_ context.Context, f state.ClusterFactOp) ([]byte, error) {
		raw, err := log.Propose(state.Encode(f))
		if err != nil {
			return nil, err
		}
		return state.DecodeResult(raw)
	}
	if _, err := propose(t.Context(), state.RaiseFormatLevel{Level: level.Newest}); err != nil {
		t.Fatal(err)
	}

	events = new([]string)
	newRegistry := func(i int) *PlanRegistry {
		return &PlanRegistry{
			Self:    log.Peers()[i],
			Propose: propose,
			Facts: func(fn func(state.View) error) error {
				r, _ := log.Machine().At(0)
				defer r.Close()
				return fn(state.NewView(r))
			},
			Member:  func(cluster.PeerID) (cluster.Member, bool) { return cluster.Member{}, true },
			Serving: func() bool { return true },
			Event:   func(kind, _ string, _ ...any) { *events = append(*events, kind) },
			Secrets: SecretStore{t.TempDir(), crypt.NewLocalCipher(crypt.NewKey())},
			Expected: func(missed []string) []string {
				return slices.DeleteFunc(missed, func(name string) bool { return name == "laptop" })
			},
		}
	}
	return newRegistry(0), newRegistry(1), events
}

var photosPlan = admin.BackupPlan{
	Path:       "/photos",
	Repository: "/mnt/usb",
	Every:      day,
	Access:     admin.BackupAccess{Password: []byte("open sesame"), Env: []string{"AWS_SECRET_ACCESS_KEY=hidden"}},
}

func TestBackupLifecycleUpdatesStatusEventsAndSecrets(t *testing.T) {
	a, b, events := newRegistries(t)
	ctx := t.Context()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}

	backup, err := a.SetBackup(ctx, photosPlan)
	must(err)
	id := backup.ID
	stored, err := os.ReadFile(a.Secrets.path(id))
	must(err)
	if bytes.Contains(stored, []byte("hidden")) {
		t.Error("the secrets are stored plain")
	}

	got, err := a.BackupAccess(ctx, id)
	must(err)
	if string(got.Password) != "open sesame" || fmt.Sprintf("%+v", got) != "redacted" {
		t.Errorf("the password is %q, and printed as %+v", got.Password, got)
	}
	if _, err := b.BackupAccess(ctx, id); !errors.Is(err, fault.Refused) {
		t.Errorf("another peer: %v", err)
	}

	failure := admin.BackupReport{ID: id, Cause: "why", Detail: "/photos/x"}
	later := time.Now().Add(2 * day)
	must(a.ReportBackup(ctx, failure), a.ReportBackup(ctx, failure), b.reportOverdue(ctx, time.Now()))
	all, err := b.Backups(ctx)
	if s := all.Backups[0]; err != nil || s.State != admin.BackupFailed || s.Failures != 2 || s.Detail != "" || s.Here {
		t.Errorf("after two failures, elsewhere: %+v, %v", s, err)
	}

	must(b.reportOverdue(ctx, later), a.reportOverdue(ctx, later))
	must(a.ReportBackup(ctx, admin.BackupReport{ID: id, Taken: time.Now()}))
	if s := b.BackupStatus()[0]; s.State != admin.BackupGood || s.Failures != 0 || s.Cause != "" {
		t.Errorf("after a good run: %+v", s)
	}

	must(b.reportOverdue(ctx, later))
	want := []string{"backup failed", "backup overdue", "backup done", "backup overdue"}
	if !slices.Equal(*events, want) {
		t.Errorf("events %q, want %q", *events, want)
	}

	must(a.eraseUnusedSecrets(t.Context()))
	if len(ScheduledIDs(a.Secrets.Data)) != 1 {
		t.Error("the secrets of a schedule are gone")
	}

	must(b.RemoveBackup(ctx, id), a.eraseUnusedSecrets(t.Context()))
	if len(ScheduledIDs(a.Secrets.Data)) != 0 {
		t.Error("the secrets outlive the schedule")
	}
	if err := a.ReportBackup(ctx, failure); !errors.Is(err, fault.NotExist) {
		t.Errorf("a report after the removal: %v", err)
	}
}

func TestBackupThatMissedLaptopRaisesNoWarning(t *testing.T) {
	reg, _, events := newRegistries(t)
	backup, err := reg.SetBackup(t.Context(), photosPlan)
	if err == nil {
		err = reg.ReportBackup(t.Context(), admin.BackupReport{
			ID:     backup.ID,
			Taken:  time.Now(),
			Missed: []string{"laptop"},
		})
	}
	if err != nil || !slices.Equal(*events, []string{"backup done"}) {
		t.Errorf("events %q, %v", *events, err)
	}
}

func TestBackupThatMissedMountIsReportedIncomplete(t *testing.T) {
	reg, _, events := newRegistries(t)
	backup, err := reg.SetBackup(t.Context(), photosPlan)
	if err == nil {
		err = reg.ReportBackup(t.Context(), admin.BackupReport{ID: backup.ID, Taken: time.Now(), Missed: []string{"b"}})
	}
	if err != nil || !slices.Equal(*events, []string{"snapshot incomplete", "backup done"}) {
		t.Errorf("events %q, %v", *events, err)
	}
}

func TestTimeOfDayScheduleRunsOnceEachDay(t *testing.T) {
	for zone, timeOfDay := range map[string]string{
		"Europe/Berlin":  "02:30",
		"America/Havana": "00:30",
		"UTC":            "23:59",
	} {
		location, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}

		first := time.Date(2030, 1, 1, 12, 0, 0, 0, location)
		last := nextDueAfter(first, day, timeOfDay)
		if wait := last.Sub(first); wait <= 0 || wait > day ||
			nextDueAfter(first, 7*day, timeOfDay).Sub(last) != 6*day {
			t.Errorf("%s: the second run is at %v", zone, last)
		}

		for range 365 {
			b := state.Backup{Every: int64(day), Good: last.Add(time.Minute).UnixNano()}
			next := nextRun(b, timeOfDay, last).In(location)
			if (next.Sub(last)-day).Abs() > time.Hour || isOverdue(b, next) {
				t.Fatalf("%s: %v follows %v", zone, next, last)
			}
			last = next
		}

		if last.Format(AtLayout) != timeOfDay {
			t.Errorf("%s: after a year, the run is at %v", zone, last)
		}
	}
}
