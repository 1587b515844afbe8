package manual

import (
	"crypto/md5"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
	"dfs/net/porttest"
	"dfs/net/testenv"
)

// serve runs a server until the test ends, and returns when it listens at addr.
func (term terminal) serve(lines, addr string) {
	term.t.Helper()
	var log strings.Builder
	cmd := term.command(term.t.Context(), lines)
	cmd.Stdout = &log
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

	if err := cmd.Start(); err != nil {
		term.t.Fatal(err)
	}
	term.t.Cleanup(func() {
		cmd.Wait()
		if term.t.Failed() {
			term.t.Logf("%s\n%s", lines, &log)
		}
	})

	waitFor(term.t, lines, func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
}

// rcloneWithS3 returns the directory of the first rclone in PATH that has an S3 server.
func rcloneWithS3(t *testing.T) string {
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		help, _ := exec.Command(filepath.Join(dir, "rclone"), "serve", "s3", "--help").Output()
		if strings.Contains(string(help), "--auth-key") {
			return dir
		}
	}
	t.Skip("rclone 1.65 is missing: install it from rclone.org or conda-forge")
	return ""
}

// The how-tos for machines without FUSE and for S3 clients work, and their warnings are true.
func TestRcloneHowTosWorkAsPrinted(t *testing.T) {
	testenv.NeedAll(t, "follows the how-tos for rclone")
	for _, program := range []string{"rclone", "restic", "curl"} {
		harness.NeedProgram(t, program, program)
	}
	harness.NeedProgram(t, "pgrep", "procps")
	harness.Parallel(t)

	howTo := loadPage(t, "docs/serve.md")
	peer := harness.Start(t, 1, harness.Options{}).Peer(1)
	blockStartingWith := func(start string) string { return findOnPage(t, howTo, "("+start+"[^`]*)```") }
	webdav, s3 := porttest.Reserve(t), porttest.Reserve(t)
	term := terminal{
		t:    t,
		home: t.TempDir(),
		env:  []string{"DFS_DATA=" + peer.Data, "RESTIC_PASSWORD=written down"},
		replacer: strings.NewReplacer("~/dfs", peer.Mount, findOnPage(t, howTo, `_URL=https://(.*)/`), webdav,
			findOnPage(t, howTo, `--addr (\S+)`), s3),
	}

	term.serve("exec dfsctl serve webdav ~/dfs --state state --listen "+webdav, webdav)
	term.run("until test -s state/password -a -s state/certificate.crt; do sleep 0.1; done\n" +
		"cp state/password state/certificate.crt .")
	term.prelude = term.replacer.Replace(blockStartingWith("export RCLONE_CONFIG_DRIVE_TYPE"))
	term.runPage(howTo)
	term.run("cmp letter ~/dfs/post/letter")

	t.Run("S3", func(t *testing.T) {
		term.t = t
		path := fmt.Sprintf("PATH=%q:$PATH\n", rcloneWithS3(t))
		term.prelude = path + term.prelude
		term.serve(blockStartingWith("export RCLONE_AUTH_KEY"), s3)
		term.prelude = path + `s3() {
			curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -u dfs:SECRET -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
				"http://` + s3 + `/post/$1" "${@:2}"
		}`
		term.run("mkdir Documents; head -c 11M /dev/urandom > Documents/film")
		term.run(blockStartingWith("export AWS_ACCESS_KEY_ID"))
		term.run("s3 note -i -T letter | grep -i ^etag", fmt.Sprintf(`...: "%x"`, md5.Sum([]byte("hello\n"))))
		term.run("s3 note -I | grep -i ^etag", `...: ""`)

		// An upload in three parts survives a kill right after its answer.
		term.run("rclone copy Documents/film :s3:post --s3-provider Other --s3-endpoint http://" + s3 +
			" --s3-access-key-id dfs --s3-secret-access-key SECRET --s3-upload-cutoff 5M --s3-chunk-size 5M")
		peer.Kill()
		peer.Restart()
		term.run("cmp Documents/film ~/dfs/post/film; s3 film | cmp Documents/film")

		// An upload whose client goes away costs the older object, but the trash has it.
		term.run(`mkfifo pipe
			s3 note -T - -H 'Transfer-Encoding:' -H 'Content-Length: 99000000' < pipe & client=$!
			exec 3> pipe; head -c 50M /dev/zero >&3; kill $(pgrep -P $client)
			while test -e ~/dfs/post/note; do sleep 0.1; done
			id=$(dfsctl trash list --all ~/dfs/post/note | sed -n 's/.* 6 B  *\([^ ]*\) .*/\1/p')
			dfsctl trash restore ~/dfs/post/note --id $id --to ~/dfs/saved; cmp letter ~/dfs/saved`)
	})
}
