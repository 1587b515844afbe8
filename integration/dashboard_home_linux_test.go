package integration

import (
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/browser"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestDashboardShowsFailedBackupsToOrdinaryUser(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)

	program := filepath.Join(filepath.Dir(p.Mount), "dfsctl") // the user cannot reach the harness's
	harness.Shell(t, p.Mount, `cp "$0" "$1"; chmod 755 ../../..`, harness.Program("dfsctl"), program)
	cmd := exec.Command(program, "dashboard", "--data", p.Data, "--listen", "127.0.0.1:0")
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	cmd.Env = []string{"HOME=/nonexistent"}
	b.Navigate(startPage(t, cmd)())

	for _, text := range []string{"may see its tasks", "sudo dfsctl token create", "snapshot schedule", "backup run"} {
		b.Wait(text, showsTextJS(text))
	}

	pressButton(b, "Try a sample")
	b.Wait("no right to the top of the drive", showsTextJS("cannot make a private folder"))
	harness.Shell(t, p.Mount, "install -d -m 700 -o nobody nobody")
	pressButton(b, "Try a sample")
	b.Wait("a drop into the user's folder", showsTextJS("/nobody/drop-")+" && "+countCellsJS(".held"))

	var backup admin.Backup
	eventually(t, "a backup", func() (err error) {
		backup, err = p.Admin.SetBackup(t.Context(), admin.BackupPlan{Path: "/", Repository: "/mnt/usb"})
		return err
	})
	for range 2 {
		report := admin.BackupReport{ID: backup.ID, Cause: "the repository cannot be opened"}
		if err := p.Admin.ReportBackup(t.Context(), report); err != nil {
			t.Fatal(err)
		}
	}

	for _, text := range []string{"healthy, but a backup has failed", "failed 2 times"} {
		b.Wait(text, showsTextJS(text))
	}
	saveScreenshots(b, "home-failed")
}
