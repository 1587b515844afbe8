package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/porttest"
)

// startPrometheus starts a Prometheus that scrapes a peer each second, and evaluates the packaged alerts.
func startPrometheus(t *testing.T, peerAddr, alerts string) (address string) {
	t.Helper()
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("prometheus is missing: apt install prometheus")
	}

	dir := t.TempDir()
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: dfs, static_configs: [{targets: [%q]}]}]\n", alerts, peerAddr)
	if err := os.WriteFile(filepath.Join(dir, "p.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	address = porttest.Reserve(t)
	cmd := exec.Command(program, "--config.file="+filepath.Join(dir, "p.yaml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+address, "--log.level=warn")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait() // its exit code says nothing of dfs
	})
	return address
}

// queryPrometheus asks Prometheus and returns how many series the answer has.
func queryPrometheus(t *testing.T, address, expression string) (series int, problem string) {
	t.Helper()
	resp, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(expression))
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()

	var doc struct {
		Error string
		Data  struct{ Result []json.RawMessage }
	}
	if err := json.NewDecoder(resp.Body).Decode(&doc); err != nil {
		return 0, err.Error()
	}
	return len(doc.Data.Result), doc.Error
}

func fetchMetrics(t *testing.T, p *harness.Peer) string {
	t.Helper()
	resp, err := http.Get("http://" + p.Status().Self.HTTP + "/metrics")
	must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(text)
}

var (
	metricName      = regexp.MustCompile(`\bdfs_\w+`)
	alertExpression = regexp.MustCompile(`(?s)\bexpr: (?:>-)?(.*?)\n +(?:for|labels):`)
)

// packagedExpressions returns the queries of the alerts in a file, and those of the packaged board.
func packagedExpressions(t *testing.T, alerts string) (expressions []string) {
	t.Helper()
	text, err := os.ReadFile(alerts)
	must(t, err)
	for _, match := range alertExpression.FindAllStringSubmatch(string(text), -1) {
		expressions = append(expressions, match[1])
	}
	if want := strings.Count(string(text), "- alert: "); len(expressions) != want {
		t.Fatalf("found %d expressions for %d alerts", len(expressions), want)
	}

	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	text, err = os.ReadFile("../.package/board.json")
	if err == nil {
		err = json.Unmarshal(text, &board)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			expressions = append(expressions, target.Expr)
		}
	}

	if len(expressions) < 15 {
		t.Fatalf("only %d expressions", len(expressions))
	}
	return expressions
}

// Each packaged alert and each panel of the packaged board queries only metrics that a peer has.
func TestPackagedAlertsAndBoardUseExistingMetrics(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	alerts, err := filepath.Abs("../.package/alerts.yaml")
	must(t, err)
	expressions := packagedExpressions(t, alerts)

	c := harness.Start(t, 1, harness.Options{})
	c.AddWithFlags("--zone", "away", "--copy-later", "4M")
	p := c.Peer(1)
	writeInChunks(t, p.Path("a"), []byte("hello"), 5)
	mustCtl(t, p, "queue", "create", "mail")
	mustCtl(t, p, "quota", "set", p.Mount, "bytes=1G,files=1000")
	c.WaitHealthy()

	metrics := fetchMetrics(t, p)
	for _, expr := range expressions {
		for _, name := range metricName.FindAllString(expr, -1) {
			if !strings.Contains(metrics, "\n"+name+" ") && !strings.Contains(metrics, "\n"+name+"{") {
				t.Errorf("%s: the peer has no %s", expr, name)
			}
		}
	}
	for line := range strings.Lines(metrics) {
		if strings.Contains(line, `peer="`) && !strings.Contains(line, `peer_id="`) {
			t.Errorf("this series cannot be joined: %s", line)
		}
	}

	t.Run("in Prometheus", func(t *testing.T) { checkInPrometheus(t, p, alerts, expressions) })
}

// checkInPrometheus runs the expressions and the alerts against a peer of a healthy cluster of two.
func checkInPrometheus(t *testing.T, p *harness.Peer, alerts string, expressions []string) {
	promAddr := startPrometheus(t, p.Status().Self.HTTP, alerts)
	for deadline := time.Now().Add(90 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		if n, _ := queryPrometheus(t, promAddr, "dfs_ready == 1"); n == 1 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("prometheus has read nothing")
		}
	}

	for _, expr := range expressions {
		if _, problem := queryPrometheus(t, promAddr, expr); problem != "" {
			t.Errorf("%s: %s", expr, problem)
		}
	}
	for _, label := range []string{"peer_id", "peer_name"} {
		if n, problem := queryPrometheus(t, promAddr, "dfs_peer_rtt_seconds * on ("+label+") dfs_peer_alive"); n != 2 {
			t.Errorf("%d peers join by %s %s", n, label, problem)
		}
	}

	if n, problem := queryPrometheus(t, promAddr, "ALERTS"); n != 0 || problem != "" {
		t.Errorf("%d alerts on a healthy cluster %s", n, problem)
	}
}

// Each alert fires for its fault, and not before.
func TestPrometheusAlertsFireOnlyOnTheirFaults(t *testing.T) {
	harness.Parallel(t)
	program, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is missing: apt install prometheus")
	}

	alerts, err := filepath.Abs("../.package/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(alerts)
	if err != nil {
		t.Fatal(err)
	}

	faults := map[string]struct{ interval, firingTime, series string }{ // all is well for an hour, or a thousand
		"DfsDaemonIsDown": {"1m", "120m", `up{instance="a"}: 1x60 0x600
up{instance="no dfs"}: 0x660
dfs_ready{instance="a"}: 1x60`},
		"DfsDriveDoesNotServe": {"1m", "120m", `dfs_ready{instance="a"}: 1x60 0x600`},
		"DfsDegraded":          {"1m", "120m", `dfs_healthy{instance="a"}: 1x60 0x600`},
		"DfsDamagedFiles":      {"1m", "120m", `dfs_damaged_replicas{instance="a"}: 0x60 2x600`},
		"DfsCopiesMissing":     {"1m", "450m", `dfs_extents_below_target{instance="a"}: 0x60 2x600`},
		"DfsAlmostFull": {"1m", "120m", `dfs_peer_stored_bytes{instance="a",name="b"}: 80x60 95x600
dfs_peer_capacity_bytes{instance="a",name="b"}: 100x660`},
		"DfsDataIsUnreadable": {"1m", "120m", `dfs_unreadable_bytes{instance="a"}: 0x60 512x600`},
		"DfsDiskIsDown":       {"1m", "120m", `dfs_disk_up{instance="a",disk="/d"}: 1x60 0x600`},
		"DfsWritesPileUp": {"1m", "120m", `dfs_pending_bytes{instance="a"}: 0x60 5+5x600
dfs_pending_bytes{instance="steady"}: 0x5 4096x660
dfs_pending_bytes{instance="busy"}: 1+1x9 2+1x9 3+1x9 4+1x9 5+1x9 6+1x9`},
		"DfsOffSitePeerFallsBehind": {"1h", "1100h", `dfs_peer_behind_bytes{peer_name="b"}: 0x1010 5+5x600
dfs_peer_behind_bytes{peer_name="catches up"}: 0x900 9000-5x700`},
		"DfsQuotaNearlyFull": {"1m", "120m", `dfs_quota_used_bytes{inode="7"}: 89x60 90x600
dfs_quota_limit_bytes{inode="7"}: 100x660
dfs_quota_used_files{inode="8"}: 89x60 99x600
dfs_quota_limit_files{inode="8"}: 100x660
dfs_quota_used_files{inode="9"}: 0x660
dfs_quota_limit_files{inode="9"}: 0x660`},
		"DfsQuotaFull": {"1m", "68m", `dfs_quota_used_bytes{inode="7",instance="a"}: 0x60 1999634432x600
dfs_quota_limit_bytes{inode="7",instance="a"}: 2000000000x660
dfs_quota_used_bytes{inode="7",instance="b"}: 0x60 1999634432x600
dfs_quota_limit_bytes{inode="7",instance="b"}: 2000000000x660
dfs_quota_used_files{inode="8"}: 0x60 100x600
dfs_quota_limit_files{inode="8"}: 100x660`},
		"DfsErrors":          {"1m", "120m", `dfs_mount_errors_total{instance="a",error="EIO"}: 5x60 5+1x600`},
		"DfsLinkBreaks":      {"1m", "120m", `dfs_link_reconnects_total{instance="a",peer="b"}: 5x60 5+1x600`},
		"DfsBackupInTrouble": {"1m", "120m", `dfs_backups_in_trouble{instance="a"}: 0x60 1x600`},
		"DfsScrubIsLate":     {"1h", "1500h", `dfs_scrub_last_end_timestamp_seconds{instance="a"}: 3600x1600`},
		"DfsCertificateEnds": {"1h", "1500h", `dfs_certificate_end_timestamp_seconds{instance="a"}: 5400000x1600`},
	}

	instances := map[string]int{"DfsQuotaNearlyFull": 2, "DfsQuotaFull": 2} // one for bytes, and one for files

	const firing = `count by (alertname) (ALERTS{alertstate="firing"})`
	files := map[string]*strings.Builder{"1m": {}, "1h": {}} // by the time between two samples
	for interval, file := range files {
		fmt.Fprintf(file, "rule_files: [%q]\nevaluation_interval: %s\ntests:\n", alerts, interval)
	}

	for line := range strings.Lines(string(text)) {
		name, ok := strings.CutPrefix(strings.TrimSpace(line), "- alert: ")
		if !ok {
			continue
		}
		fault, known := faults[name]
		if !known {
			t.Errorf("nobody has seen %s fire", name)
			continue
		}

		file := files[fault.interval]
		fmt.Fprintf(file, "  - interval: %s\n    input_series:\n", fault.interval)
		for seriesLine := range strings.Lines(fault.series) {
			name, values, _ := strings.Cut(strings.TrimSpace(seriesLine), ": ")
			fmt.Fprintf(file, "      - {series: '%s', values: '%s'}\n", name, values)
		}
		quietTime := map[string]string{"1m": "55m", "1h": "1000h"}[fault.interval]
		fmt.Fprintf(file, `    promql_expr_test:
      - {expr: '%s', eval_time: %s, exp_samples: []}
      - {expr: '%s', eval_time: %s, exp_samples: [{labels: '{alertname="%s"}', value: %d}]}
`, firing, quietTime, firing, fault.firingTime, name, max(1, instances[name]))
	}

	args := []string{"test", "rules"}
	for interval, text := range files {
		file := filepath.Join(t.TempDir(), interval+".yaml")
		if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, file)
	}
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
