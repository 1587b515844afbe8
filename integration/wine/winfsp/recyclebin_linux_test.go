package winfsp

import (
	"os"
	"strings"
)

// refusesRecycleBin plays Explorer, which tries to recycle a file and then deletes it.
func (d desk) refusesRecycleBin() {
	root, err := os.Stat(d.at(""))
	d.must(err)
	d.must(os.Chmod(d.at(""), 0o777)) // so the person has the right to create the bin
	defer os.Chmod(d.at(""), root.Mode())
	d.createDirectory("/Team/Private")
	d.copyFile("/Team/Private/Diary.txt", "secret", lastYear)

	for _, name := range []string{"$RECYCLE.BIN", "$Recycle.Bin"} {
		if _, result := d.try("/"+name, "create", readData, directory, hidden); result != denied {
			d.t.Fatalf("create the directory %s: result %d, want %d", name, result, denied)
		}
		d.refusesMove("/Team/Private", "/", name)
	}

	// Earlier versions let Explorer create a bin.
	for _, dir := range []string{"$RECYCLE.BIN", "$RECYCLE.BIN/" + aliceSID} {
		d.must(os.Mkdir(d.at(dir), 0o755))
		d.giveToPerson(dir)
	}
	bin := "$RECYCLE.BIN/" + aliceSID
	d.onLinux(bin+"/$R1.txt", "recycled")

	d.refuses(denied, "/"+bin+"/$I2.txt", "create", genericWrite)
	d.refusesMove("/Team/Private/Diary.txt", "/"+bin, "$R2.txt")
	d.deleteFile(0, "/Team/Private/Diary.txt")

	d.lists(bin, "$R1.txt")
	if trash := d.windows.Must("trash", "list", "--limit", "100"); !strings.Contains(trash, "Diary.txt") {
		d.t.Errorf("the trash lacks the deleted file:\n%s", trash)
	}
	d.moveFile("rename", "/"+bin+"/$R1.txt", "/Team/Private/Letter.txt")
	d.shows("Team/Private/Letter.txt", "recycled")
}

func (d desk) refusesMove(from, toDir, toName string) {
	d.t.Helper()
	source := d.open(from, remove)
	defer source.close()
	target := d.open(toDir, readAttributes)
	defer target.close()

	source.want(denied, "rename", target.number, toName)
}
