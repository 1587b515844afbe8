package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	webdavAddress = "127.0.0.1:7422"
	zipFigure     = "a zip of 10,000 files, processor s"
)

// downloadCosts measures the GET of a large file, and a folder as a zip. rclone serves a mount of dfs too, and makes no
// zip. The program zip reads a plain directory.
func downloadCosts(t *trial) {
	film := largeFile("film", 1024)
	tree := newFileTree("tree", 10_000, 4096)
	archive := filepath.Join(t.TempDir(), "tree.zip")
	if t.system == "zip" {
		m := t.plainMachine(tree)
		t.reportCost(zipFigure, func() { t.shell(m.mount, "zip -0 -qr - tree >"+archive) })
		t.checkZip(archive, tree)
		return
	}

	d := t.startThree()
	m := d.machines[0]
	t.check(film.write(m.mount))
	d.awaitDurable(m, film)
	t.startWebDAV(m)
	t.reportGet(m, film)
	if t.system == "rclone" {
		return
	}

	t.check(tree.forEach(m.mount, create))
	d.awaitDurable(m, fileSet{dir: "tree"})
	t.reportCost(zipFigure, func() { t.download(m, "/.dfs-page/zip/tree", archive) })
	t.checkZip(archive, tree)
}

// startWebDAV serves a mount on its machine's loopback.
func (t *trial) startWebDAV(m *machine) {
	if t.system == "rclone" {
		t.startDaemon(m, "rclone", "serve", "webdav", m.mount, "--addr", webdavAddress, "--config", os.DevNull,
			"--user", "bench", "--pass", password)
	} else {
		t.startDaemon(m, filepath.Join(t.programs(), "dfsctl"), "serve", "webdav", m.mount, "--listen", webdavAddress,
			"--no-tls", "--state", filepath.Join(t.TempDir(), "state"), "--password-file", t.passwordFile())
	}
	t.output(m, "curl", curlArgs("/", os.DevNull, "--retry", "5", "--retry-connrefused", "--no-show-error")...)
}

func curlArgs(path, to string, more ...string) []string {
	return append([]string{"--silent", "--show-error", "--fail", "--noproxy", "*", "--user", "bench:" + password,
		"--output", to, "--write-out", "%{size_download}", "http://" + webdavAddress + path}, more...)
}

// download stores the answer to a GET in a file, and returns its size.
func (t *trial) download(m *machine, path, to string) int {
	size, err := strconv.Atoi(t.output(m, "curl", curlArgs(path, to)...))
	t.check(err)
	return size
}

// reportGet measures the GET of a file without and with the kernel's cache. The client drops those bytes, because
// storing them would cost as much as serving them. So a further GET verifies them.
func (t *trial) reportGet(m *machine, s fileSet) {
	name := s.names()[0]
	get := func() {
		if size := t.download(m, "/"+name, os.DevNull); size != s.size {
			t.Fatalf("got %d bytes of %s, want %d", size, name, s.size)
		}
	}

	t.eachRound(func() {
		t.check(s.forEach(m.mount, os.O_RDONLY, func(f *os.File, _ string) error {
			return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		}))
		t.headline("GET of 1 GiB, processor s", t.cost(get))
		t.report("the same again, processor s", t.cost(get))
	})

	downloads := t.TempDir()
	t.check(os.Mkdir(filepath.Join(downloads, s.dir), 0o755))
	t.download(m, "/"+name, filepath.Join(downloads, name))
	t.check(s.read(downloads))
	t.check(os.RemoveAll(downloads))
}

// checkZip checks that an archive has the files of the tree with their bytes, and no others.
func (t *trial) checkZip(path string, tree fileTree) {
	archive, err := zip.OpenReader(path)
	t.check(err)
	defer archive.Close()

	files := 0
	for _, f := range archive.File {
		if f.Mode().IsRegular() {
			files++
		}
	}
	if files != tree.count() {
		t.Fatalf("the archive has %d files, want %d", files, tree.count())
	}

	want := bytes.Clone(noise)
	for _, s := range tree {
		for _, name := range s.names() {
			got, err := fs.ReadFile(archive, name)
			t.check(err)
			if !bytes.Equal(got, s.content(want, name, 0)) {
				t.Fatalf("%s has wrong bytes in the archive", name)
			}
		}
	}
}
