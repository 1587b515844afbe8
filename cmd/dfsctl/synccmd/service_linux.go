package synccmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/systemd"
	"dfs/net/fault"
)

// unitTemplate does not depend on the peer's service: the folders wait for the drive. It must not get RestrictSUIDSGID,
// which blocks openat2.
const unitTemplate = `# Written by dfsctl sync add.
[Unit]
Description=Synced folders of dfs
Documentation=man:dfsctl(1)
After=dfsd.service
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart=%s sync run
%s
UMask=%04o
Restart=on-failure
RestartSec=5
TimeoutStopSec=15
NoNewPrivileges=yes

[Install]
WantedBy=default.target
`

func syncService() systemd.Service {
	return systemd.Service{
		Unit:       "dfs-sync.service",
		User:       os.Geteuid() != 0,
		Program:    "dfsctl",
		Foreground: "dfsctl sync run",
	}
}

// storeLine is the line of the unit that leads to the store.
func storeLine(store syncer.FolderStore) string {
	return "Environment=" + systemd.QuotePath("XDG_STATE_HOME="+store.StateHome)
}

// ensureService returns the unit that keeps the folders, if there is one, and says in words what the user can rely on.
func ensureService(ctx context.Context, store syncer.FolderStore, install bool) (unit, note string) {
	const manualRunNote = "Changes travel only while \"dfsctl sync run\" runs: " +
		"add it to the programs that start at login."
	service := syncService()
	if !install {
		return "", "No service was installed. " + manualRunNote
	}

	properties, err := service.Properties(ctx)
	if pid := store.RunnerPID(); pid != 0 && strconv.Itoa(pid) != properties["MainPID"] {
		return "", fmt.Sprintf("Process %d keeps both equal, but it is no service.\n%s", pid, manualRunNote)
	} else if err == nil && (pid == 0 || properties["UnitFileState"] != "enabled") {
		err = installService(ctx, service, store)
	}

	switch {
	case err != nil:
		return "", fmt.Sprintf("No service runs (%s).\n%s", strings.TrimPrefix(fault.Text(err), "service: "),
			manualRunNote)
	case service.User:
		return service.Unit, service.Unit + " keeps both equal while you are logged in, also after a reboot.\n" +
			"To keep it running after you log out, type once: loginctl enable-linger"
	}
	return service.Unit, service.Unit + " keeps both equal, also after a reboot."
}

// findInstalledUnit returns the unit's file, and whether it exists for this store or for another one.
func findInstalledUnit(
	service systemd.Service, store syncer.FolderStore,
) (file string, forThisStore, forOtherStore bool, err error) {
	dir, err := service.UnitDir()
	if err != nil {
		return "", false, false, err
	}
	file = filepath.Join(dir, service.Unit)
	text, _ := os.ReadFile(file) // an unreadable one cannot be replaced either
	forThisStore = strings.Contains(string(text), storeLine(store)+"\n")
	return file, forThisStore, len(text) > 0 && !forThisStore, nil
}

func installService(ctx context.Context, service systemd.Service, store syncer.FolderStore) error {
	program, exeErr := os.Executable()
	file, _, forOtherStore, err := findInstalledUnit(service, store)
	if err = cmp.Or(err, exeErr); err != nil {
		return err
	}
	if forOtherStore {
		return fmt.Errorf("%s is for another XDG_STATE_HOME", file)
	}

	// The umask can be read only by setting it, so it is put back at once.
	umask := unix.Umask(0o077)
	unix.Umask(umask)
	began := time.Now()
	if err = service.Install(ctx, file, fmt.Sprintf(unitTemplate, systemd.QuoteWord(program), storeLine(store),
		umask)); err != nil {
		return cmp.Or(service.Reason(ctx, began), err)
	}
	return nil
}

func removeService(ctx context.Context, store syncer.FolderStore) error {
	if file, forThisStore, _, _ := findInstalledUnit(syncService(), store); forThisStore {
		return syncService().Remove(ctx, file)
	}
	return nil
}
