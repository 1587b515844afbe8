package peerconf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

func TestInvalidTOMLLineGetsCorrectionHint(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dfsd.toml")
	for line, want := range map[string]string{
		`capacity = 200G`:         `capacity = "200G"`,
		`capacity: 1.5 TB # all`:  `capacity = "1.5 TB"`,
		`--trash 30d`:             `trash = "30d"`,
		`mount = "~/dfs`:          `mount = "~/dfs"`,
		`name = “attic”`:          `name = "attic"`,
		`listen = :9001`:          `listen = ":9001"`,
		`data = "C:\Users\ann"`:   `data = 'C:\Users\ann'`,
		`no_store = Yes`:          `no-store = true`,
		`no-store`:                `no-store = true`,
		`disk = [/mnt/a, /b:2T]`:  `disk = ["/mnt/a", "/b:2T"]`,
		`on-event = logger "a b"`: `on-event = 'logger "a b"'`,

		`capacity =`: "", `zone = "twice"`: "", `no-store = perhaps`: "", `colour = red`: "",
	} {
		if err := os.WriteFile(path, []byte("zone = 'a'\r\n"+line+"\r\ncopies = 2\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := readTOML(path)
		if got := strings.TrimPrefix(fault.NextStep(err), "write it as: "); cli.ExitCode(err) != cli.Usage ||
			got != want {
			t.Errorf("%s: %v, next: %s", line, err, got)
		}
	}
}

func TestSuspiciousSettingsGetWarnings(t *testing.T) {
	for cfg, want := range map[Config]string{
		{TaskGroup: "famly"}:          "no group famly",
		{Trash: 360}:                  "6 minutes",
		{OnEvent: "ann@example.test"}: "no mail is sent",
		{OnEvent: "example.test/dfs"}: "https://",

		{RepairRate: 100 << 20, Trash: 86400}:     "",
		{OnEvent: "mail -s dfs ann@example.test"}: "",
		{OnEvent: "https://example.test/dfs"}:     "",
		{OnEvent: "./alert.sh"}:                   "",
	} {
		if got := strings.Join(cfg.Warnings(true), "\n"); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%q: %q, want %q", cfg.OnEvent, got, want)
		}
	}
}
