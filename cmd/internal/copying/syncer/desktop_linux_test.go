package syncer

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/godbus/dbus/v5"

	"dfs/cluster/suspend/suspendtest"
	"dfs/fs/synced"
)

func TestDesktopIsNotifiedOfPausesAndNewConflicts(t *testing.T) {
	bus := suspendtest.Bus(t)
	notifications := make(chan string, 8)
	desktop, err := dbus.Connect(bus)
	if err != nil {
		t.Fatal(err)
	}
	defer desktop.Close()

	var ready atomic.Bool
	desktop.ExportMethodTable(map[string]any{"Notify": func(_ string, _ uint32, _, title, text string, _ []string,
		_ map[string]dbus.Variant, _ int32) (uint32, *dbus.Error) {
		if !ready.Swap(true) {
			return 0, &dbus.ErrMsgNoObject
		}
		notifications <- title + ": " + text
		return 1, nil
	}}, notificationsPath, notificationsService)
	if _, err := desktop.RequestName(notificationsService, 0); err != nil {
		t.Fatal(err)
	}

	syncer := &folderSyncer{
		store:        FolderStore{t.TempDir()},
		log:          slog.New(slog.DiscardHandler),
		notifySignal: make(chan struct{}, 1),
	}
	status := FolderStatus{
		FolderConfig: FolderConfig{Local: "/docs"},
		PairReport:   synced.PairReport{Conflicts: []string{"old"}},
	}
	syncer.savedStatus.Store(new(status))
	go syncer.notifyDesktop(t.Context(), bus, status)

	expectNotification := func(want string) {
		t.Helper()
		syncer.saveReport(status)
		if got := <-notifications; !strings.HasPrefix(got, want) {
			t.Fatalf("%q instead of %q", got, want)
		}
	}

	status.State = synced.Paused
	status.Cause = synced.TooManyRemovals
	status.Reason = "30 files"
	expectNotification("/docs is paused: 30 files")

	status.Reason = "31 files"
	status.Conflicts = []string{"old", "<b>"}
	expectNotification("/docs has 1 new conflict: Compare &lt;b&gt;")

	// All users can reach and read /etc/passwd.
	status.Drive = "/etc"
	status.PrivateFiles = []string{"missing", "passwd"}
	expectNotification("Others can read 1 private file of /docs: On the drive, all users can read passwd.")
	status.Conflicts = []string{"another"}
	expectNotification("/docs has 1 new conflict")
}
