package syncer

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/synced"
	"dfs/net/clock"
)

const (
	notificationsService = "org.freedesktop.Notifications"
	notificationsPath    = "/org/freedesktop/Notifications"
	notifyTimeout        = 5 * time.Second
)

// sessionBus returns the address of the user's bus, or "". The library's own search would start a bus.
func sessionBus() string {
	address := os.Getenv("DBUS_SESSION_BUS_ADDRESS")
	dir := os.Getenv("XDG_RUNTIME_DIR")
	if address == "" && dir != "" {
		return "unix:path=" + dbus.EscapeBusAddressValue(dir+"/bus")
	}
	return address
}

// notifyDesktop shows each pause, new conflict and exposed file on the desktop, until ctx ends. The service may start
// before the desktop, so a notice is tried again for as long as it is true.
func (s *folderSyncer) notifyDesktop(ctx context.Context, bus string, notified FolderStatus) {
	notified.Cause = "" // a pause is shown again after each login, like exposed files
	for delay := retryDelayMin; bus != "" && clock.Await(ctx, s.notifySignal); {
		current := *s.savedStatus.Load()
		if current.State == synced.Offline {
			current.Cause = notified.Cause
			current.Exposed = notified.Exposed
		} else {
			current.Exposed = current.ExposedFiles(current.PrivateFiles)
		}
		if title, text := composeNotice(notified, current); title == "" ||
			sendNotification(ctx, bus, title, text) == nil {
			notified = current
			delay = retryDelayMin
		} else if delay = min(2*delay, pollInterval); clock.Sleep(ctx, delay) {
			clock.Wake(s.notifySignal)
		}
	}
}

// composeNotice returns no title if a report has no news.
func composeNotice(notified, current FolderStatus) (title, text string) {
	known := map[string]bool{}
	for _, name := range notified.Conflicts {
		known[name] = true
	}
	var newConflicts []string
	for _, name := range current.Conflicts {
		if !known[name] {
			newConflicts = append(newConflicts, name)
		}
	}

	folder := cli.Printable(peerconf.AbbreviateHome(current.Local))
	if len(newConflicts) > 0 {
		title = fmt.Sprintf("%s has %s", folder, cli.Count(len(newConflicts), "new conflict"))
		text = fmt.Sprintf("Compare %s with the file next to it. dfsctl sync list shows all conflicts.",
			cli.Printable(newConflicts[0]))
	}

	if exposed := newlyExposed(notified, current); len(exposed) > 0 {
		first := exposed[0]
		title = fmt.Sprintf("Others can read %s of %s", cli.Count(len(exposed), "private file"), folder)
		text = strings.TrimSpace(fmt.Sprintf("On the drive, %s can read %s. dfsctl sync list says what to do.\n%s",
			first.Readers, cli.Printable(first.Path), text))
	}

	if current.State == synced.Paused && current.Cause != notified.Cause {
		title = folder + " is paused"
		text = strings.TrimSpace(current.Reason + "\n" + current.Cure + "\n" + text)
	}
	return title, text
}

func newlyExposed(notified, current FolderStatus) []ExposedPrivatePath {
	known := map[string]bool{}
	for _, e := range notified.Exposed {
		known[e.Path] = true
	}
	return slices.DeleteFunc(slices.Clone(current.Exposed), func(e ExposedPrivatePath) bool { return known[e.Path] })
}

func sendNotification(ctx context.Context, bus, title, text string) error {
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	conn, err := dbus.Connect(bus, dbus.WithContext(ctx))
	if err != nil {
		return err
	}
	defer conn.Close()

	markup := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text)
	const replacesNone, neverExpires = uint32(0), int32(0)
	return conn.Object(notificationsService, notificationsPath).CallWithContext(ctx, notificationsService+".Notify", 0,
		"dfs", replacesNone, "dialog-warning", title, markup, []string{}, map[string]dbus.Variant{}, neverExpires).Err
}
