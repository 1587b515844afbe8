package integration

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/browser"
	"dfs/integration/harness"
)

// retirementJS returns JavaScript that is true if the page says text about the emptying of the chosen peer.
func retirementJS(text string) string {
	return fmt.Sprintf("document.getElementById('retirement')?.textContent.includes(%q)", text)
}

func TestDashboardRetiresPeers(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	c := harness.Start(t, 4, harness.Options{Copies: 2})
	content := strings.Repeat(rand.Text(), 40_000)
	for _, p := range c.Peers() {
		must(t, os.WriteFile(p.Path(rand.Text()), []byte(content), 0o644))
	}
	must(t, os.WriteFile(c.Peer(4).Path("kept"), []byte(content), 0o644))
	c.WaitHealthy()

	b.SetViewport(1280, 900, false)
	b.Navigate(openPage(t, "dashboard", "--data", c.Peer(1).Data)())
	b.Wait("the drive", showsTextJS("4 peers"))
	b.Eval("window.confirm = () => true", nil)

	empty := func(name string) {
		b.Eval("location.hash = '#/machines/"+name+"'", nil)
		b.Wait("the details of "+name, showsTextJS("peer info "+name)+" && "+showsTextJS("only there"))
		b.Wait("that a peer in use cannot be removed", "!"+labelledButtonJS("Remove permanently"))
		release := b.HoldAnswers("*/run")
		b.Click(labelledButtonJS("Empty it"), 1)
		b.AwaitHeld(1)
		release()
	}
	remove := func(n, left int) {
		c.Peer(n).MarkRemoved()
		b.Click(labelledButtonJS("Remove permanently"), 1)
		b.Wait("the removal", fmt.Sprintf("location.hash === '#/machines' && "+
			"document.querySelectorAll('.peer-name').length === %d", left))
	}

	// One peer is stopped before its removal, and the other one is removed while it runs.
	empty("peer-4")
	b.Wait("the end of the drain", retirementJS("peer-4 is empty"))
	c.Peer(4).Terminate()
	b.Wait("that it is away", showsTextJS("draining, away"))
	saveScreenshots(b, "retired")
	remove(4, 3)

	c.WaitHealthy()
	empty("peer-3")
	b.Wait("the end of the drain", retirementJS("peer-3 is empty"))
	remove(3, 2)

	empty("peer-2")
	b.Wait("why a drain cannot end", retirementJS("the other peers are too few"))
	b.Wait("that it cannot be removed", "!"+labelledButtonJS("Remove permanently"))

	if got, err := os.ReadFile(c.Peer(1).Path("kept")); err != nil || string(got) != content {
		t.Errorf("read %d bytes, want the %d that were written: %v", len(got), len(content), err)
	}
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

func TestDashboardShowsTasksAndBackupsOfRetiringPeer(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	c := harness.Start(t, 2, harness.Options{Copies: 1})
	p, retiring := c.Peer(1), c.Peer(2)
	backup, err := retiring.Admin.SetBackup(t.Context(), admin.BackupPlan{Path: "/", Repository: "/mnt/usb"})
	must(t, err)
	task := startGatedTask(t, p, retiring)
	mustCtl(t, p, "peer", "drain", retiring.Name())

	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("the drive", showsTextJS("2 peers"))
	b.Eval("location.hash = '#/machines/peer-2'", nil)
	b.Wait("the task", showsTextJS("peer-2 still runs tasks that cannot restart elsewhere: "+task.id))
	b.Wait("that it cannot be removed", "!"+labelledButtonJS("Remove permanently"))

	task.finish(t)
	b.Wait("the end of the drain", retirementJS("peer-2 is empty"))
	b.Eval("window.confirm = text => { window.asked = text; return false }", nil)
	b.Click(labelledButtonJS("Remove permanently"), 1)
	b.Wait("the warnings", fmt.Sprintf("window.asked?.includes('output of its tasks') && asked.includes(%q)",
		"Its backup "+backup.ID+" stops"))
	for _, e := range b.Errors() {
		t.Error(e)
	}
}

func TestDashboardNamesLastReplicaOfOfflinePeer(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	b := browser.Open(t)
	c := harness.Start(t, 3, harness.Options{Copies: 1})
	p, offline := c.Peer(1), c.Peer(3)
	waitUntil(t, "data that only peer-3 has", func() bool {
		must(t, os.WriteFile(offline.Path(rand.Text()), seededBytes(1, 1<<20), 0o644))
		var info admin.PeerInfo
		return p.CtlJSON(&info, "peer", "info", offline.Name()) == 0 && info.OnlyBytes > 0
	})
	offline.Terminate()

	b.Navigate(openPage(t, "dashboard", "--data", p.Data)())
	b.Wait("the drive", showsTextJS("peer-3"))
	b.Eval("window.confirm = text => !(window.asked = text); location.hash = '#/machines/peer-3'", nil)
	b.Click(labelledButtonJS("Remove permanently"), 1)
	b.Wait("the question", "window.asked")

	asked := ""
	b.Eval("asked", &asked)
	if !strings.Contains(asked, "holds the last replica of") || strings.Contains(asked, "re-replicated") {
		t.Errorf("the page asks %q, want a warning about the last replica", asked)
	}
	offline.Restart()
}

// The dashboard, the browser and the machine that joins each have a network namespace.
func TestDashboardOverTLSInvitesAnotherMachine(t *testing.T) {
	harness.NeedFUSE(t)
	harness.NeedProgram(t, "chromium", "chromium")
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Net: true})
	server, laptop := c.Peer(1).Host(), c.Peer(2).Host()
	address := server.IP() + ":7421"
	must(t, os.WriteFile(c.Peer(1).Path("greeting"), []byte("welcome"), 0o644))

	var nextLine func() string
	must(t, server.Do(func() error {
		args := []string{"dashboard", "--data", c.Peer(1).Data, "--listen", address}
		nextLine = startPage(t, exec.Command(harness.Program("dfsctl"), args...))
		return nil
	}))
	password := strings.TrimPrefix(nextLine(), "password for other machines: ")
	fingerprint := strings.TrimPrefix(nextLine(), "certificate: SHA-256 ")
	link := nextLine()
	if !strings.HasPrefix(link, "https://"+address+"/") {
		t.Fatalf("the link is %s, want one to https://%s", link, address)
	}
	checkServedFingerprint(t, laptop, address, fingerprint)

	var b *browser.Browser
	must(t, laptop.Do(func() error {
		b = browser.Open(t)
		return nil
	}))
	b.Call("", "Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)
	b.Navigate("https://" + address)
	b.Wait("a refusal without the link", showsTextJS("Not logged in"))

	b.Navigate(link)
	fillField(b, "password", "wrong")
	b.Click(labelledButtonJS("Open"), 1)
	b.Wait("a refusal of a wrong password", showsTextJS("Wrong password"))
	fillField(b, "password", password)
	b.Click(labelledButtonJS("Open"), 1)
	b.Wait("the drive", showsTextJS("2 peers"))

	b.Eval("location.hash = '#/machines'", nil)
	b.Wait("the offer to join", showsTextJS("Install dfs there"))
	release := b.HoldAnswers("*/run")
	b.Click(labelledButtonJS("Make the command"), 1)
	b.AwaitHeld(1)
	release()
	b.Wait("the command", showsTextJS("dfsd join dfs1"))
	command := ""
	b.Eval("document.querySelector('[data-key=join] .line code').textContent", &command)

	joined := c.AddWith(strings.Fields(command)[2])
	b.Wait("the new peer", "document.querySelectorAll('.peer-name .dot.alive').length === 3")
	b.Wait("that the spent token is gone", showsTextJS("The last command was used")+
		" && !document.querySelector('[data-key=join] .line')")
	if got, err := os.ReadFile(joined.Path("greeting")); err != nil || string(got) != "welcome" {
		t.Errorf("the new peer reads %q, %v; want welcome", got, err)
	}
}

// checkServedFingerprint compares the certificate that a host gets with the printed fingerprint, as a user would.
func checkServedFingerprint(t *testing.T, from harness.Host, address, printed string) {
	t.Helper()
	var sum [sha256.Size]byte
	must(t, from.Do(func() error {
		conn, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return err
		}
		sum = sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw)
		return conn.Close()
	}))

	digits := strings.NewReplacer(":", "", " ", "").Replace(printed)
	if !strings.EqualFold(digits, fmt.Sprintf("%x", sum)) {
		t.Errorf("the certificate has the fingerprint %x, but dfsctl printed %s", sum, printed)
	}
}
