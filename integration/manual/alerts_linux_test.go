package manual

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// serveSMTP serves one connection as a provider's server does, and sends the subject and the text to received.
func serveSMTP(conn net.Conn, received chan<- string) {
	c := textproto.NewConn(conn)
	loggedIn := false
	defer c.Close()
	for answer := "220 ready"; c.PrintfLine("%s", answer) == nil; {
		line, err := c.ReadLine()
		switch verb, _, _ := strings.Cut(line, " "); {
		case err != nil:
			return
		case verb == "EHLO":
			answer = "250-here\r\n250 AUTH PLAIN"
		case verb == "AUTH":
			answer = "334 "
		case line == base64.StdEncoding.EncodeToString([]byte("\x00ann\x00secret")):
			answer = "235 welcome"
			loggedIn = true
		case !loggedIn:
			answer = "535 wrong login"
		case verb == "DATA":
			c.PrintfLine("354 go on")
			m, err := mail.ReadMessage(c.DotReader())
			if err != nil {
				return
			}
			text, _ := io.ReadAll(m.Body)
			received <- m.Header.Get("Subject") + "|" + strings.TrimSpace(string(text))
			fallthrough
		default:
			answer = "250 done"
		}
	}
}

func TestAlertScriptsDeliverByMailAndNtfy(t *testing.T) {
	harness.NeedProgram(t, "curl", "curl")
	harness.Parallel(t)

	received := make(chan string, 100)
	dir := t.TempDir()
	ntfy := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		received <- r.Header.Get("Priority") + "|" + r.Header.Get("Title") + "|" + string(text)
	}))
	defer ntfy.Close()

	smtp, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: ntfy.TLS.Certificates})
	if err != nil {
		t.Fatal(err)
	}
	defer smtp.Close()
	go func() {
		for conn, err := smtp.Accept(); err == nil; conn, err = smtp.Accept() {
			serveSMTP(conn, received)
		}
	}()

	script := filepath.Join(dir, "alert")
	loginFile := filepath.Join(dir, "login")
	caFile := filepath.Join(dir, "trusted")
	toLocal := strings.NewReplacer("https://ntfy.sh", ntfy.URL, "smtp.example.com", smtp.Addr().String(),
		"/etc/dfs/mail-login", loginFile)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off", "--on-event",
		`[ "$DFS_EVENT_KIND" != test ] || no_proxy='*' CURL_CA_BUNDLE=` + caFile + " sh " + script}}).Peer(1)

	const text = "|peer-1: this is a test of the alert"
	for _, step := range []struct{ script, severity, password, wantMessage, wantFailure string }{
		{"ntfy", "error", "", "high|peer-1: test" + text, ""},
		{"ntfy", "info", "", "low|peer-1: test" + text, ""},
		{"mail", "error", "secret", "dfs error on peer-1: test" + text, ""},
		{"mail", "info", "secret", "", ""},
		{"mail", "error", "wrong", "", "Login denied"},
	} {
		lines := toLocal.Replace(findOnPage(t, loadPage(t, "docs/scripts.md"), "(# "+step.script+":[^`]*)"))
		if !strings.Contains(lines, "://127.0.0.1:") {
			t.Fatalf("the script names another server:\n%s", lines)
		}
		if err := errors.Join(os.WriteFile(script, []byte(lines), 0o600),
			os.WriteFile(loginFile, []byte("default login ann password "+step.password+"\n"), 0o600),
			os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ntfy.Certificate().Raw}),
				0o600)); err != nil {
			t.Fatal(err)
		}

		out, code := p.Ctl("events", "test", "--severity", step.severity)
		arrived := ""
		if len(received) > 0 {
			arrived = <-received
		}
		if arrived != step.wantMessage || (code == 0) != (step.wantFailure == "") ||
			!strings.Contains(out, step.wantFailure) {
			t.Errorf("%+v: %q arrived, exit code %d\n%s", step, arrived, code, out)
		}
	}
}

// In the morning, the desktop does not repeat the server's message of the night.
func TestAlertIsSentOnceAcrossMachines(t *testing.T) {
	testenv.NeedAll(t, "boots two machines")
	host := harness.Hosts(t, 1, nil)[0]
	machines := bootMachines(t, host, "server", "desktop")
	server, desktop := machines[0], machines[1]
	address, countAlerts := startAlertReceiver(t, host)

	setup := "echo " + address + " | dfsd setup --yes --alert-file -"
	token := tokenPattern.FindString(server.start(setup).waitForExit(0))
	desktop.run("echo " + token + " >/root/token; " + setup + " --token-file /root/token")
	desktop.await("test -e /var/lib/dfs/hook.json")
	desktop.run("systemctl stop dfsd")

	server.run("touch /dfs/file; RESTIC_PASSWORD=x dfsctl backup run /dfs --to /srv/backup --create --every 24h")
	const hookHasCaughtUp = `events=$(dfsctl events --json | tr -d ' \n') &&
		(($(grep -oP '"told":\K\d+' /var/lib/dfs/hook.json) >= $(grep -oP 'backupdone.*?"number":\K\d+' <<<$events)))`
	server.await(hookHasCaughtUp)
	desktop.switchOn()
	desktop.await(hookHasCaughtUp)
	if n := countAlerts(" is complete, with "); n != 1 {
		t.Errorf("%d messages for one backup", n)
	}
}
